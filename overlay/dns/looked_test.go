package dns

import (
	"fmt"
	"strings"
	"testing"

	mdns "github.com/miekg/dns"
)

func TestALookupWithSearchDomainsFailsOnce(t *testing.T) {
	var told []string
	looked := func(_, name string, resolved bool) { told = append(told, fmt.Sprint(name, "=", resolved)) }
	c := newSandbox(NewServer(Config{Looked: looked}), Client{Search: []string{"corp.test"}})
	query := func(name string, rcode int) {
		for _, kind := range []uint16{mdns.TypeA, mdns.TypeAAAA} {
			q := new(mdns.Msg).SetQuestion(name+".", kind)
			c.tellResult(q, newReply(q, rcode))
		}
	}
	query("DB", mdns.RcodeNameError)
	query("DB.corp.test", mdns.RcodeNameError)
	query("mail.corp.test", mdns.RcodeNameError)
	query("db.eu", mdns.RcodeNameError)
	query("db.eu.corp.test", mdns.RcodeSuccess)
	const want = "db=false mail.corp.test=false db.eu=false db.eu=true db.eu.corp.test=true"
	if got := strings.Join(told, " "); got != want {
		t.Errorf("%s, want %s", got, want)
	}
}
