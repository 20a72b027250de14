package dns

import (
	"bytes"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"unicode"

	"github.com/swarmnet/swarmnet/model"
)

// ResolvConf returns the resolv.conf of a sandbox (resolv.conf(5)). If the sandbox has no search domains or options
// of its own, it gets the host's. The search domain "." means none. ndots is 0 unless it is set, because service
// names have no dot and must be tried first without a search domain.
func ResolvConf(cfg model.DNSConfig, hostResolv []byte) []byte {
	_, search, options := parseResolvConf(hostResolv)
	cfg = inherit(cfg, model.DNSConfig{Search: search, Options: slices.DeleteFunc(options, isNdots)})
	cfg.Servers = []netip.Addr{Address}
	if !slices.ContainsFunc(cfg.Options, isNdots) {
		cfg.Options = append(slices.Clip(cfg.Options), "ndots:0")
	}
	return formatResolvConf(cfg)
}

// HostResolvConf returns the resolv.conf of a sandbox on the host's network stack: the host's, with the settings of cfg
// in place of its own.
func HostResolvConf(cfg model.DNSConfig, hostResolv []byte) []byte {
	if len(cfg.Servers)+len(cfg.Search)+len(cfg.Options) == 0 {
		return hostResolv
	}
	servers, search, options := parseResolvConf(hostResolv)
	return formatResolvConf(inherit(cfg, model.DNSConfig{Servers: servers, Search: search, Options: options}))
}

// inherit fills the empty settings of cfg with the host's.
func inherit(cfg, host model.DNSConfig) model.DNSConfig {
	if len(cfg.Servers) == 0 {
		cfg.Servers = host.Servers
	}
	if len(cfg.Search) == 0 {
		cfg.Search = host.Search
	}
	if len(cfg.Options) == 0 {
		cfg.Options = host.Options
	}
	return cfg
}

func formatResolvConf(cfg model.DNSConfig) []byte {
	var b bytes.Buffer
	for _, s := range cfg.Servers {
		writeLine(&b, "nameserver ", s.String())
	}
	writeLine(&b, "search ", slices.DeleteFunc(slices.Clone(cfg.Search), func(s string) bool { return s == "." })...)
	writeLine(&b, "options ", cfg.Options...)
	return b.Bytes()
}

// writeLine writes a line with the words, if there are any. It leaves out words with control characters, which could
// begin another line. They may come from CNI plugins, or from specs that an older version has accepted.
func writeLine(b *bytes.Buffer, start string, words ...string) {
	words = slices.DeleteFunc(slices.Clone(words), func(w string) bool { return strings.ContainsFunc(w, unicode.IsControl) })
	if len(words) > 0 {
		fmt.Fprintf(b, "%s%s\n", start, strings.Join(words, " "))
	}
}

// SearchDomains returns the search domains of a sandbox's resolv.conf that the server must try. There are none if
// ndots is above 0, because all C libraries then search by themselves.
func SearchDomains(resolvConf []byte) []string {
	_, search, options := parseResolvConf(resolvConf)
	if !slices.Contains(options, "ndots:0") {
		return nil
	}
	return search
}

// AppendedDomains returns the domains that a program appends to a name. Without search domains, that is the domain of
// its hostname (resolv.conf(5)).
func AppendedDomains(resolvConf []byte, hostname string) []string {
	_, search, _ := parseResolvConf(resolvConf)
	if _, domain, _ := strings.Cut(hostname, "."); len(search) == 0 && domain != "" {
		return []string{domain}
	}
	return search
}

func isNdots(option string) bool { return strings.HasPrefix(option, "ndots:") }

// HostUpstreams returns the name servers in a host's resolv.conf, without our own. If the file names none, the
// server is the host itself, as for the C library (resolv.conf(5)).
func HostUpstreams(hostResolv []byte) []netip.AddrPort {
	servers, _, _ := parseResolvConf(hostResolv)
	if len(servers) == 0 {
		servers = []netip.Addr{netip.AddrFrom4([4]byte{127, 0, 0, 1})}
	}
	var out []netip.AddrPort
	for _, s := range servers {
		if s != Address {
			out = append(out, netip.AddrPortFrom(s, 53))
		}
	}
	return out
}

func parseResolvConf(file []byte) (servers []netip.Addr, search, options []string) {
	for line := range strings.Lines(string(file)) {
		f := strings.Fields(line)
		if len(f) < 2 || strings.ContainsAny(f[0][:1], "#;") {
			continue
		}
		switch f[0] {
		case "nameserver":
			if a, err := netip.ParseAddr(f[1]); err == nil {
				servers = append(servers, a.Unmap())
			}
		case "search", "domain": // the last line takes precedence
			search = f[1:]
		case "options":
			options = append(options, f[1:]...)
		}
	}
	return servers, search, options
}

const hostsHead = `127.0.0.1	localhost
::1	localhost ip6-localhost ip6-loopback
fe00::	ip6-localnet
ff00::	ip6-mcastprefix
ff02::1	ip6-allnodes
ff02::2	ip6-allrouters
`

// Hosts returns the hosts file of a sandbox (hosts(5)): the fixed names, the user's entries, and the hostname with
// the sandbox's addresses.
func Hosts(hostname string, addrs []netip.Addr, extra []model.HostEntry) []byte {
	b := bytes.NewBuffer(AppendHosts([]byte(hostsHead), extra))
	names := hostname
	if short, _, ok := strings.Cut(hostname, "."); ok && short != "" {
		names += " " + short
	}
	for _, a := range addrs {
		if hostname != "" && a.IsValid() {
			writeLine(b, a.String()+"\t", names)
		}
	}
	return b.Bytes()
}

// AppendHosts appends the user's entries to a hosts file.
func AppendHosts(file []byte, extra []model.HostEntry) []byte {
	b := bytes.NewBuffer(file)
	if len(file) > 0 && file[len(file)-1] != '\n' {
		b.WriteByte('\n')
	}
	for _, e := range extra {
		if e.Addr.IsValid() {
			writeLine(b, e.Addr.WithZone("").String()+"\t", e.Name)
		}
	}
	return b.Bytes()
}
