//go:build linux && !client

package cli

import (
	"errors"
	"fmt"
	"net/netip"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/swarmnet/swarmnet/model"
)

const poolSetting = "default-address-pool"

// unusableRanges are no addresses of containers.
var unusableRanges = []netip.Prefix{
	netip.MustParsePrefix("0.0.0.0/8"), netip.MustParsePrefix("127.0.0.0/8"), netip.MustParsePrefix("169.254.0.0/16"),
	netip.MustParsePrefix("224.0.0.0/4"), netip.MustParsePrefix("::/8"), netip.MustParsePrefix("fe80::/10"),
	netip.MustParsePrefix("ff00::/8"),
}

// parsePools parses the values of --default-address-pool.
func parsePools(texts []string) (pools []model.AddrPool, err error) {
	for _, text := range texts {
		pool, err := parsePool(text)
		if err != nil {
			return nil, usagef("--%s %q: %v", poolSetting, text, err)
		}
		pools = append(pools, pool)
	}
	return pools, nil
}

// parsePool parses RANGE, or base=RANGE[,size=LENGTH].
func parsePool(text string) (pool model.AddrPool, err error) {
	malformed := errors.New("expected a range such as 10.200.0.0/16, or base=10.200.0.0/16,size=24")
	if !strings.Contains(text, "=") {
		text = "base=" + text
	}
	for field := range strings.SplitSeq(strings.ToLower(text), ",") {
		switch key, value, _ := strings.Cut(strings.TrimSpace(field), "="); {
		case key == "base" && !pool.Base.IsValid():
			pool.Base, err = netip.ParsePrefix(value)
		case key == "size" && pool.Size == 0:
			pool.Size, err = strconv.Atoi(value)
		default:
			return pool, malformed
		}
		if err != nil {
			return pool, malformed
		}
	}
	if !pool.Base.IsValid() {
		return pool, malformed
	}
	pool.Base = pool.Base.Masked() // Docker accepts host bits, and many files have 172.17.0.0/12
	for _, unusable := range unusableRanges {
		if pool.Base.Overlaps(unusable) {
			return pool, fmt.Errorf("it overlaps %s, which containers cannot use", unusable)
		}
	}
	if pool.Size == 0 {
		usual := 24
		if pool.Base.Addr().Is6() {
			usual = 64
		}
		pool.Size = max(usual, pool.Base.Bits())
	}
	return pool, pool.Validate()
}

// poolAsText returns a pool in the form of Docker's daemon.json, {base: RANGE, size: LENGTH}, as the flag's value. It
// returns any other value as it is.
func poolAsText(value yaml.Node) yaml.Node {
	var fields map[string]string
	if value.Kind != yaml.MappingNode || value.Decode(&fields) != nil {
		return value
	}
	var pairs []string
	for _, key := range sortedKeys(fields) {
		pairs = append(pairs, key+"="+fields[key])
	}
	text := yaml.Node{Line: value.Line}
	text.SetString(strings.Join(pairs, ","))
	return text
}
