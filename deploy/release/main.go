// Command release packs built programs into the files of a release. `make packages` and `make release` run it in the
// root of the repository. The same input gives the same bytes.
//
//	release -stage DIR -out DIR -version VERSION -time SECONDS -kinds deb,rpm,archive,image,components ARCH…
//
// The stage has the output of cmd/internal/docgen in docs/, and each program as ARCH/swarmnet.
package main

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"
)

// build is the input for the files of one architecture.
type build struct {
	arch    string
	version string // in the form of packageVersion
	time    time.Time
	files   files
}

// kinds are the files that a release has for each architecture.
var kinds = map[string]struct {
	suffix string
	write  func(build, io.Writer) error
}{
	"deb":        {".deb", build.deb},
	"rpm":        {".rpm", build.rpm},
	"archive":    {".tar.gz", build.archive},
	"image":      {".image.tar", build.image},
	"components": {".cdx.json", build.components},
}

func main() {
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, "release:", err)
		os.Exit(1)
	}
}

func run() error {
	stage := flag.String("stage", "", "directory with the programs and the generated files")
	out := flag.String("out", "dist", "directory for the release")
	described := flag.String("version", "", "version, as git describe prints it")
	seconds := flag.Int64("time", 0, "time of all files, in seconds since 1970")
	wanted := flag.String("kinds", "deb,rpm", "kinds of files, separated by commas")
	clients := flag.String("clients", "", "clients to pack, as OS_ARCH, separated by spaces")
	flag.Parse()
	at := time.Unix(*seconds, 0).UTC()
	version, err := packageVersion(*described, at)
	if err != nil {
		return err
	}
	release := files{}
	for _, arch := range flag.Args() {
		b := build{arch: arch, version: version, time: at}
		if b.files, err = readFiles(*stage, arch); err != nil {
			return err
		}
		for name := range strings.SplitSeq(*wanted, ",") {
			kind, ok := kinds[name]
			if !ok {
				return fmt.Errorf("-kinds: there is no kind %q", name)
			}
			var content bytes.Buffer
			if err := kind.write(b, &content); err != nil {
				return fmt.Errorf("%s for %s: %w", name, arch, err)
			}
			release[b.name()+kind.suffix] = content.Bytes()
		}
	}
	for platform := range strings.FieldsSeq(*clients) {
		b := build{arch: platform, version: version, time: at, files: files{}}
		var content bytes.Buffer
		if err := b.client(*stage, &content); err != nil {
			return err
		}
		release[b.name()+".tar.gz"] = content.Bytes()
	}
	var sums []byte
	for _, name := range release.names() {
		sums = fmt.Appendf(sums, "%x  %s\n", sha256.Sum256(release[name]), name)
		fmt.Println(filepath.Join(*out, name))
	}
	release[sumsFile] = sums
	return errors.Join(removeRelease(*out), release.write(*out))
}

const sumsFile = "SHA256SUMS"

func (b build) name() string { return "swarmnet_" + b.version + "_" + b.arch }

// removeRelease deletes the files of the former release in dir, so that a pattern such as *.deb finds one version.
func removeRelease(dir string) error {
	sums, _ := os.ReadFile(filepath.Join(dir, sumsFile)) // there may be none
	var errs []error
	for word := range strings.FieldsSeq(string(sums)) {
		if strings.HasPrefix(word, "swarmnet_") && word == filepath.Base(word) {
			errs = append(errs, os.RemoveAll(filepath.Join(dir, word)))
		}
	}
	return errors.Join(errs...)
}
