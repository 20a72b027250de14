package e2e

import (
	"fmt"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
)

// onFileSystems returns a cluster whose workers n2, n3, … keep their volumes on loop devices with these file systems.
// The kernel frees the devices when the nodes end.
func onFileSystems(t *testing.T, kinds ...string) cluster {
	needContainers(t, "flock", "ldd", "mkfs.ext4", "mkfs.xfs", "mkfs.btrfs", "setfacl", "setfattr", "tar", "bsdtar")
	c := cluster{labtest.Up(t, lab.Config{Binary: binary, Managers: 1, Workers: len(kinds)}), t}
	image := programImage(t, witnessImage, witness+"trap exit TERM; sleep 1d & wait")
	for i, kind := range kinds {
		node := fmt.Sprint("n", i+2)
		c.sh(node, fmt.Sprintf(`dir=%s; mkdir -p $dir; truncate -s 400M $dir.img; mkfs.%s -q $dir.img
			mount -o loop $dir.img $dir; rm -rf $dir/lost+found`, c.volumesOf(node), kind))
		c.withImage(image, node)
	}
	c.sh("n1", createWitness+" --name db -v data:/data --constraint node.hostname==n2")
	c.must("n1", "service", "update", "--constraint-rm", "node.hostname==n2", "db")
	c.inVolume("n2", "data", `mkdir -p files/dir; cd files; echo a >dir/plain; head -c 999999 /dev/urandom >rows
		ln rows hard; ln -s rows link; mkfifo fifo; chown 70:80 rows; chmod 4750 rows; setfattr -n user.a -v b rows
		echo start >holes; truncate -s 9M holes; echo end >>holes`)
	return c
}

const (
	addACLs = "cd files; setfacl -m u:daemon:rw,g:4242:r rows; setfacl -m u:77:rwx,d:u:77:rx dir; echo b >dir/heir"
	// describeFiles uses other programs than swarmnet, so that it also checks swarmnet's checksum.
	describeFiles = `cd files; all=$(find . | sort); stat -c '%N %f %u:%g %Y' $all; getfacl -Pn $all; getfattr -hd $all
		stat -c '%s %h' rows holes; md5sum rows; head -c 5 holes; tail -c 4 holes; test $(stat -c %b holes) -lt 9999`
)

func (c cluster) inVolume(node, volume, text string) string {
	c.t.Helper()
	return c.sh(node, "cd "+c.volumesOf(node)+"/"+volume+"; "+text)
}

func (c cluster) hasFiles(node, volume, want string) {
	c.t.Helper()
	if got := c.inVolume(node, volume, describeFiles); got != want {
		c.t.Fatalf("%s on %s has\n%s\nwant\n%s", volume, node, got, want)
	}
}

// movesIntact moves the volume data from one node to each of the others in turn.
func (c cluster) movesIntact(from string, others ...string) {
	c.t.Helper()
	want := c.inVolume(from, "data", describeFiles)
	for _, to := range others {
		c.sh("n1", "swarmnet volume move data "+to, "verifying")
		c.runsOn("db", to)
		c.hasFiles(to, "data", want)
	}
}

func TestContainersMovesBetweenFileSystems(t *testing.T) {
	slowContainers(t)
	t.Parallel()
	const ext4, xfs, btrfs = "n2", "n3", "n4"
	const compress = "setfattr -n btrfs.compression -v zstd files/dir files/rows"
	c := onFileSystems(t, "ext4", "xfs", "btrfs")
	c.inVolume(ext4, "data", addACLs)
	c.movesIntact(ext4, xfs)
	c.inVolume(xfs, "data", "truncate -s 2T files/holes; echo end >>files/holes")
	c.movesIntact(xfs, btrfs)
	c.inVolume(btrfs, "data", compress)
	c.movesIntact(btrfs, ext4, btrfs)
	c.inVolume(btrfs, "data", compress)

	want := c.inVolume(btrfs, "data", describeFiles)
	for i, pack := range []string{
		"swarmnet volume export --force data", "tar -cS --acls --xattrs .", "bsdtar -cf - --acls .",
		"tar -cS --acls --xattrs --xattrs-exclude='system.*' .",
	} {
		t.Log(pack)
		name := fmt.Sprint("restored", i)
		archive := c.Dir() + "/backup.tar"
		c.inVolume(btrfs, "data", pack+" >"+archive)
		for _, node := range []string{ext4, xfs} {
			c.must(node, "volume", "import", "-i", archive, name+node)
			c.hasFiles(node, name+node, want)
		}
	}

	t.Log("an attribute that ext4 has no room for is named, and the volume stays")
	c.movesIntact(btrfs, xfs)
	c.inVolume(xfs, "data", "setfattr -n user.large -v $(printf %09999d 1) files/holes")
	c.mustScript(script{
		node: "n1", text: "swarmnet volume move data n2 2>&1", status: 1,
		pieces: []string{"./files/holes", "user.large", "it stays on n3"},
	})
	c.inVolume(xfs, "data", "setfattr -x user.large files/holes")
	c.movesIntact(xfs, ext4)
}
