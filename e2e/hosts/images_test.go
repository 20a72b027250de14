package hosts

import (
	"crypto/tls"
	"encoding/pem"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab/labimage"
	"github.com/swarmnet/swarmnet/internal/testing/imagetest"
	"github.com/swarmnet/swarmnet/internal/testing/registrytest"
)

// This file builds the images of the examples from this machine's programs, and serves them as a registry on the LAN.

const (
	registryName = "registry.home.arpa"
	dockerHub    = "registry-1.docker.io" // a machine's /etc/hosts may give this name to the registry
	router       = "192.0.2.254"          // also the registry's address
)

// registry has a repository for each image.
type registry struct {
	t    *testing.T
	cert []byte // PEM

	mu     sync.Mutex
	images map[string]*registrytest.Registry // by name, without the tag
}

func newRegistry(t *testing.T, n *nspawn) *registry {
	r := &registry{t: t, images: map[string]*registrytest.Registry{}}
	dir := t.TempDir()
	selfSigned(t, dir, registryName, dockerHub)
	cert, err := tls.LoadX509KeyPair(dir+"/cert.pem", dir+"/key.pem")
	check(t, err)
	r.cert = pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert.Certificate[0]})
	server := &httptest.Server{Config: &http.Server{Handler: r}}
	server.TLS = &tls.Config{Certificates: []tls.Certificate{cert}}
	check(t, n.lan.Do(func() (err error) {
		server.Listener, err = net.Listen("tcp", router+":443")
		return err
	}))
	server.StartTLS()
	t.Cleanup(func() {
		server.CloseClientConnections()
		server.Close()
	})
	return r
}

// selfSigned writes cert.pem and key.pem into a directory.
func selfSigned(t *testing.T, dir string, names ...string) {
	check(t, errorOf(output(exec.Command("openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes",
		"-subj", "/CN="+names[0], "-addext", "subjectAltName=DNS:"+strings.Join(names, ",DNS:"),
		"-keyout", dir+"/key.pem", "-out", dir+"/cert.pem"))))
}

func (r *registry) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	path := strings.TrimPrefix(req.URL.Path, "/v2/")
	name, _, _ := strings.Cut(strings.TrimPrefix(path, "library/"), "/")
	r.mu.Lock()
	repository := r.images[name]
	r.mu.Unlock()
	switch {
	case repository != nil:
		repository.ServeHTTP(w, req)
	case name != "":
		http.NotFound(w, req)
	}
}

// push builds an image, with further files on top.
func (r *registry) push(image string, top ...labimage.File) {
	name, tag, _ := strings.Cut(image, ":")
	config, files := recipe(r.t, name)
	release := labimage.File{Name: "release", Mode: 0o644, Data: []byte(tag)}
	archive := labimage.New(config, busybox(r.t), files, append(top, release)).Archive(registryName + "/" + image)
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.images[name] == nil {
		r.images[name] = &registrytest.Registry{}
	}
	r.images[name].Push(tag, archive)
}

// busybox returns a layer with all commands of BusyBox.
func busybox(t *testing.T) []labimage.File {
	files, err := labimage.Busybox()
	check(t, err)
	commands, err := output(exec.Command("/bin/busybox", "--list"))
	check(t, err)
	for command := range strings.FieldsSeq(commands) {
		if !slices.ContainsFunc(files, func(f labimage.File) bool { return f.Name == "bin/"+command }) {
			files = append(files, labimage.File{Name: "bin/" + command, Mode: 0o777, Link: "busybox"})
		}
	}
	return files
}

// recipe returns the configuration and the files of an image. Those of public images are stand-ins, which take the same
// variables, volumes and signals.
func recipe(t *testing.T, name string) (config map[string]any, files []labimage.File) {
	config = map[string]any{"Env": []string{"PATH=/bin:/usr/bin:/usr/sbin"}}
	script, err := os.ReadFile("testdata/images/" + name + ".sh")
	if err == nil {
		config["Cmd"] = []string{"sh", "-ec", string(script)}
	}
	dataOfWeb := func(dir string) labimage.File {
		config["User"] = "web"
		return labimage.File{Name: dir + "/", Mode: 0o700, Owner: 1000}
	}
	switch name {
	case "postgres":
		home := matches(t, "/usr/lib/postgresql/*")[0]
		config["Env"] = []string{"PATH=/bin:" + home + "/bin", "PGDATA=/var/lib/postgresql/data"}
		config["Entrypoint"], config["Cmd"] = []string{"docker-entrypoint.sh"}, []string{"postgres"}
		files = hostFiles(t, home+"/bin/postgres", home+"/bin/initdb", home+"/bin/pg_isready", home+"/bin/psql",
			home+"/bin/pg_basebackup", home+"/lib/libpqwalreceiver.so", home+"/lib/plpgsql.so",
			home+"/lib/dict_snowball.so", "/usr/bin/setpriv", "/usr/share/postgresql/"+filepath.Base(home))
		files = append(files, labimage.File{Name: "bin/docker-entrypoint.sh", Mode: 0o755, Data: script})
	case "mariadb":
		files = hostFiles(t, "/usr/sbin/mariadbd", "/usr/bin/mariadb-install-db", "/usr/bin/my_print_defaults",
			"/usr/bin/resolveip", "/usr/share/mysql")
		files = append(files, dataOfWeb("var/lib/mysql"))
	case "wordpress":
		config["StopSignal"] = "SIGWINCH"
		files = wordpressFiles(t)
	case "nginx":
		config["StopSignal"] = "SIGQUIT"
		files = hostFiles(t, "/usr/sbin/nginx")
	case "rabbitmq":
		files = hostFiles(t, "/usr/bin/erl", "/usr/lib/erlang/lib/crypto-*/priv/lib/crypto.so", "/usr/lib/erlang",
			"/usr/lib/rabbitmq/lib")
		files = append(files, dataOfWeb("var/lib/rabbitmq"))
	case "dns":
		config["Cmd"] = []string{"dnsmasq", "--keep-in-foreground", "--log-facility=-", "--user=web", "--pid-file="}
		files = hostFiles(t, "/usr/sbin/dnsmasq")
	case "notes":
		config["Cmd"] = strings.Fields("gunicorn --chdir /app --bind :8000 --threads 4 app")
		files = pythonFiles(t, name, "psycopg2/*.so", "psycopg2")
	case "queue":
		files = pythonFiles(t, name, "pika")
	case "traefik":
		traefik, err := exec.LookPath("traefik")
		check(t, err)
		config["Entrypoint"] = []string{traefik}
		files = hostFiles(t, traefik, "/usr/bin/true") // the latter brings the dynamic loader
	case "whoami":
		program, err := os.ReadFile(binary)
		check(t, err)
		config["Cmd"] = []string{"swarmnet", "whoami"}
		files = []labimage.File{{Name: "bin/swarmnet", Mode: 0o755, Data: program}}
	default:
		t.Fatalf("there is no recipe for image %s", name)
	}
	return config, files
}

func matches(t *testing.T, pattern string) []string {
	paths, _ := filepath.Glob(pattern)
	if paths == nil {
		t.Fatalf("this machine has no %s: `make e2e-hosts SUITE=year` installs it", pattern)
	}
	return paths
}

// hostFiles is imagetest.HostFiles for patterns.
func hostFiles(t *testing.T, patterns ...string) []labimage.File {
	var paths []string
	for _, p := range patterns {
		paths = append(paths, matches(t, p)...)
	}
	return imagetest.HostFiles(t, paths...)
}

// wordpressFiles returns Apache, PHP and WordPress, without the files that only a browser needs.
func wordpressFiles(t *testing.T) []labimage.File {
	const modules, extensions = "/usr/lib/apache2/modules/", "/usr/lib/php/2*/"
	files := hostFiles(t, "/usr/sbin/apache2", modules+"mod_mpm_prefork.so", modules+"mod_authz_core.so",
		modules+"libphp*.so", extensions+"mysql*.so", extensions+"xml.so", extensions+"ctype.so",
		extensions+"opcache.so", "/usr/share/zoneinfo/UTC", "/usr/share/zoneinfo/tzdata.zi", "/usr/share/wordpress")
	files = slices.DeleteFunc(files, func(f labimage.File) bool {
		code := slices.Contains([]string{".php", ".json"}, filepath.Ext(f.Name))
		return strings.HasPrefix(f.Name, "usr/share/wordpress/") && (!code || filepath.Base(f.Name) == "wp-config.php")
	})
	php := filepath.Base(matches(t, modules+"libphp*.so")[0])
	return append(files, labimage.File{Name: modules[1:] + "libphp.so", Mode: 0o777, Link: php})
}

// pythonFiles returns Python, Gunicorn, some packages, and the code of an example.
func pythonFiles(t *testing.T, example string, packages ...string) []labimage.File {
	files := imagetest.Python(t, append(packages, "gunicorn", "pkg_resources")...)
	const gunicorn = "#!/usr/bin/python3\nfrom gunicorn.app.wsgiapp import run\nrun()\n"
	files = append(files, labimage.File{Name: "usr/bin/gunicorn", Mode: 0o755, Data: []byte(gunicorn)})
	for _, path := range matches(t, "../../examples/"+example+"/*.py") {
		code, err := os.ReadFile(path)
		check(t, err)
		files = append(files, labimage.File{Name: "app/" + filepath.Base(path), Mode: 0o644, Data: code})
	}
	return files
}
