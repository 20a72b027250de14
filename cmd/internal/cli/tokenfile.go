package cli

import (
	"context"
	"strings"
)

// readToken returns the join token from the values of --token and --token-file.
func (a *app) readToken(ctx context.Context, token, file string) (_ string, err error) {
	switch {
	case token != "" && file != "":
		return "", usagef("--token and --token-file are mutually exclusive: give one of them")
	case token != "":
		return token, nil
	case file == "":
		return "", usagef("--token-file or --token is missing: " +
			"`swarmnet cluster join-token worker` on a manager shows the token")
	}
	if token, err = a.readSecret(ctx, file, "Join token"); err != nil {
		return "", err
	}
	const wanted = "expected the output of `swarmnet cluster join-token -q worker`"
	switch words := strings.Fields(token); len(words) {
	case 0:
		return "", usagef("--token-file %s is empty: %s", file, wanted)
	case 1:
		return words[0], nil
	default:
		return "", usagef("--token-file %s has %d words, and a token is one: %s", file, len(words), wanted)
	}
}
