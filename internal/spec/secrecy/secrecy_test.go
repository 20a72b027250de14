package secrecy_test

import (
	"regexp"
	"testing"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/swarmnet/swarmnet/internal/spec/secrecy"
	"github.com/swarmnet/swarmnet/internal/testing/secrettest"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

func TestFieldsWithTheNameOfASecretAreMarked(t *testing.T) {
	secret := regexp.MustCompile(`[._](env|keys?|tokens?|secret|secret_hash|password|command|entrypoint|args)$`)
	// These are positions in a list, public keys, ids, and the names of claims, rows, images and variables.
	public := regexp.MustCompile(`(page_token|pub_key|Command\.remove_token|(Claim|SandboxRequest|GossipChange)\.key|` +
		`ImageKeys\.keys|SecretRef\.env|unset_env)$`)
	for _, m := range secrettest.Messages() {
		for i := range m.Fields().Len() {
			f := m.Fields().Get(i)
			name := string(f.FullName())
			text := f.Kind() == protoreflect.StringKind || f.Kind() == protoreflect.BytesKind
			if text && secret.MatchString(name) && !public.MatchString(name) && !secrecy.Marked(f) {
				t.Errorf("%s needs the option secrecy, or a place among the public fields of this test", name)
			}
			if secrecy.Of(f) == pb.Secrecy_SECRECY_VALUES && (!f.IsList() || f.Kind() != protoreflect.StringKind) {
				t.Errorf("%s has SECRECY_VALUES, and is no list of texts", name)
			}
		}
	}
}
