package compose

import (
	"cmp"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"

	"github.com/swarmnet/swarmnet/client/docker/imagebuild"
	"github.com/swarmnet/swarmnet/model"
)

// Build is the key build of a service.
type Build struct {
	imagebuild.Recipe
	// Platforms limits those of the image, as OS/ARCHITECTURE[/VARIANT]. It may be empty.
	Platforms []string
}

func buildKeys() []key {
	k := key{shape: object, short: as("context"), finish: finishBuild, use: passedOver, inBuild: true}
	k.note = "pass --build, or build and push the image first"
	k.keys = rows(
		noted("context", "a folder or a URL; the default is the folder of the first file"),
		plain("dockerfile dockerfile_inline target network no_cache pull shm_size"),
		shaped(pairs, "args labels ssh"),
		shaped(texts, "cache_from cache_to no_cache_filter entitlements"),
		shaped(hosts, "extra_hosts"),
		each("additional_contexts", key{shape: pairs, note: "folders and URLs, but not service:NAME"}),
		each("platforms", key{shape: texts, note: "those that no node needs are skipped"}),
		each("tags", key{shape: texts, note: "additional names in the builder, not in the cluster"}),
		each("ulimits", key{shape: named, short: as("soft", "hard"), keys: plain("soft hard")}),
		each("secrets", key{shape: objects, short: as("source"), identity: byFile, unique: byFile, keys: rows(
			plain("source target"), pass("uid gid mode", "set it in the Dockerfile's RUN --mount"))}),
		pass("provenance sbom", "attestations are not loaded"),
		pass("isolation", "it is for Windows"),
		refuse("privileged", "use entitlements"),
	)
	return each("build", k)
}

const serviceContext = "service:"

// finishBuild makes paths absolute while the file that has them is known.
func finishBuild(r *reader, n *node) {
	paths := []*node{n.get("context")}
	for _, key := range []string{"additional_contexts", "ssh"} {
		for _, name := range n.get(key).names() {
			paths = append(paths, n.get(key, name))
		}
	}
	for _, p := range paths {
		if p.str() != "" && !imagebuild.IsRemote(p.text) && !strings.HasPrefix(p.text, serviceContext) {
			p.text = r.path(p.text)
			p.tag = ""
		}
	}
}

// image returns the image of a service. The default for a build is in no public registry, so that a stranger's image
// cannot take its place.
func (b *builder) image(key string, service *node) string {
	name := service.get("image").str()
	if name == "" && service.get("build") != nil {
		return "localhost/" + strings.ToLower(b.serviceName(key))
	}
	return name
}

// build returns the build of a service, or nil.
func (b *builder) build(service *node) *Build {
	n := service.get("build")
	if n == nil {
		return nil
	}
	if image := service.get("image"); strings.Contains(image.str(), "@") {
		b.refuse(image.Place, "the build decides the digest: remove it from the name")
	}
	r := imagebuild.Recipe{
		Context:    cmp.Or(n.get("context").str(), b.Dir),
		Dockerfile: n.get("dockerfile").str(),
		Inline:     n.get("dockerfile_inline").str(),
		Flags:      b.buildFlags(n),
		Secrets:    b.buildSecrets(n),
	}
	if r.Dockerfile != "" && r.Inline != "" {
		b.refuse(n.Place, "a build has dockerfile or dockerfile_inline: keep one")
	}
	if r.Dockerfile != "" && !filepath.IsAbs(r.Dockerfile) && !imagebuild.IsRemote(r.Context) {
		r.Dockerfile = filepath.Join(r.Context, r.Dockerfile)
	}
	return &Build{r, b.buildPlatforms(service)}
}

func (b *builder) buildPlatforms(service *node) (out []string) {
	all := service.get("build", "platforms").all()
	if own := service.get("platform"); len(all) == 0 && own.str() != "" {
		all = []*node{own}
	}
	form := regexp.MustCompile(`^[a-z]+(/[a-z0-9_.]+){1,2}$`)
	for _, p := range all {
		b.want(p, form.MatchString(p.text), "a platform such as linux/arm64")
		out = append(out, p.text)
	}
	return out
}

// buildFlags translates the keys that are flags of both `docker build` and `podman build`.
func (b *builder) buildFlags(n *node) (flags []string) {
	add := func(flag string, values ...string) {
		for _, v := range values {
			if v != "" {
				flags = append(flags, "--"+flag+"="+v)
			}
		}
	}
	add("target", n.get("target").str())
	add("network", n.get("network").str())
	add("cache-from", n.get("cache_from").strs()...)
	add("cache-to", n.get("cache_to").strs()...)
	add("no-cache-filter", n.get("no_cache_filter").strs()...)
	add("allow", n.get("entitlements").strs()...)
	add("build-arg", b.buildArgs(n.get("args"))...)
	if b.truth(n.get("no_cache")) {
		flags = append(flags, "--no-cache")
	}
	if b.truth(n.get("pull")) {
		flags = append(flags, "--pull")
	}
	if size := b.size(n.get("shm_size")); size > 0 {
		add("shm-size", strconv.FormatInt(size, 10))
	}
	for _, tag := range n.get("tags").all() {
		_, err := model.ParseImage(tag.text)
		b.accept(tag.Place, err)
		add("tag", tag.text)
	}
	for _, name := range n.get("labels").names() {
		add("label", name+"="+n.get("labels", name).text)
	}
	for _, name := range n.get("ssh").names() {
		add("ssh", strings.TrimSuffix(name+"="+n.get("ssh", name).text, "="))
	}
	for _, name := range n.get("additional_contexts").names() {
		v := n.get("additional_contexts", name)
		b.want(v, v.text != "" && !strings.HasPrefix(v.text, serviceContext), "a folder, a URL or docker-image://IMAGE")
		add("build-context", name+"="+v.text)
	}
	for _, line := range b.hosts(n.get("extra_hosts")) {
		addr, name, _ := strings.Cut(line, " ")
		add("add-host", name+":"+addr)
	}
	for _, u := range b.ulimits(n.get("ulimits")) {
		add("ulimit", u.String())
	}
	return flags
}

// buildArgs returns NAME=VALUE for each argument. A name alone takes its variable, or else the Dockerfile's default.
func (b *builder) buildArgs(n *node) (args []string) {
	for _, name := range n.names() {
		if v := n.get(name); v.kind == scalar {
			args = append(args, name+"="+v.text)
		} else if value, set := b.lookup(name); set && b.spend(v.Place, 0, len(value)) {
			args = append(args, name+"="+value)
		}
	}
	return args
}

func (b *builder) buildSecrets(build *node) (out []imagebuild.Secret) {
	for _, n := range build.get("secrets").all() {
		key := b.need(n, "source")
		if key == "" {
			continue
		}
		declared := b.declared("secrets", key, n.Place)
		if declared == nil {
			continue
		}
		variable := declared.get("environment").str()
		value, set := b.lookup(variable)
		s := imagebuild.Secret{ID: cmp.Or(n.get("target").str(), key), File: declared.get("file").str(), Value: value}
		switch {
		case (s.File == "") == (variable == ""):
			b.refuse(n.Place, "a build's secret has either file or environment: the cluster's secrets cannot be read")
		case s.File == "" && !set:
			b.refuse(n.Place, "its variable %s is not set", variable)
		}
		out = append(out, s)
	}
	return out
}

// secretsOfBuilds returns the declarations that builds name, also those of inactive services.
func (b *builder) secretsOfBuilds() map[*node]bool {
	out := map[*node]bool{}
	for _, key := range b.root.get("services").names() {
		for _, n := range b.root.get("services", key, "build", "secrets").all() {
			out[b.root.get("secrets", n.get("source").str())] = true
		}
	}
	return out
}
