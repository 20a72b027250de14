package compose_test

import (
	"fmt"
	"testing"

	"github.com/swarmnet/swarmnet/client/docker/compose/composetest"
)

// `docker stack config` prints modes as decimal numbers, and people leave out the zero of an octal one.
func TestAModeIsDecimalUnlessItMayBeOctal(t *testing.T) {
	const file = "services: {a: {image: x, secrets: [{source: s, mode: %s}]}}\nsecrets: {s: {external: true}}"
	usual := []uint32{
		0o400, 0o440, 0o444, 0o500, 0o550, 0o555, 0o600, 0o640, 0o644, 0o660, 0o664, 0o666,
		0o700, 0o711, 0o750, 0o755, 0o770, 0o775, 0o777,
	}
	for _, mode := range usual {
		_, s, err := composetest.New("/", fmt.Sprintf(file, fmt.Sprint(mode))).Read()
		if err != nil || s.Services[0].Spec.Task.Secrets[0].Mode != mode {
			t.Errorf("%d is not read as %#[1]o: %v", mode, err)
		}
	}
	for _, mode := range usual {
		_, s, err := composetest.New("/", fmt.Sprintf(file, fmt.Sprintf("'%o'", mode))).Read()
		if err != nil || s.Services[0].Spec.Task.Secrets[0].Mode != mode {
			t.Errorf("the text %o is not read as octal: %v", mode, err)
		}
	}
	if _, _, err := composetest.New("/", fmt.Sprintf(file, "'256'")).Read(); err == nil {
		t.Error("the text 256 makes a secret writable for all")
	}
	for _, mode := range append(usual, 0o404, 0o604, 0o705, 0o1777) {
		if _, _, err := composetest.New("/", fmt.Sprintf(file, fmt.Sprintf("%o", mode))).Read(); err == nil {
			t.Errorf("%o is accepted as a decimal number", mode)
		}
	}
}
