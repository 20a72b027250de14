package secrets

import (
	"crypto/sha256"
	"fmt"
	"regexp"
	"strings"
)

// SentFileName returns the name of the config or secret in which a deploy sends a bound file to the nodes. It does not
// depend on the source, because each client may have the files in another directory.
func SentFileName(service, target string) string {
	sum := sha256.Sum256([]byte(service + target))
	return fmt.Sprintf("%.50s-%x", service, sum[:6])
}

// IsSentFile reports whether a config has a name from SentFileName, and belongs to a stack. It goes by the name, because
// stored configs and those of older clients have no other mark. A config that a proxy reads has a label for that proxy.
func IsSentFile(name string, labels map[string]string) bool {
	stack := labels["com.docker.stack.namespace"]
	if stack == "" || len(labels) > 1 {
		return false
	}
	endsInHash, _ := regexp.MatchString(`-[0-9a-f]{12}$`, name)
	return endsInHash && strings.HasPrefix(name, fmt.Sprintf("%.50s", stack+"_"))
}
