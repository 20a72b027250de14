package cli

import (
	"time"

	"github.com/spf13/cobra"

	"github.com/swarmnet/swarmnet/model"
)

// encryptionFlags are the flags of `cluster update` for encrypted networks.
type encryptionFlags struct {
	all, rotate bool
	port        uint16
	lifetime    time.Duration
}

func (f *encryptionFlags) add(cmd *cobra.Command) {
	fl := cmd.Flags()
	fl.BoolVar(&f.all, "encrypt-all", false, "encrypt every overlay network, and wait for the nodes; =false undoes it")
	fl.Uint16Var(&f.port, "encryption-port", model.DefaultEncryptionPort, "UDP port for encrypted networks")
	fl.DurationVar(&f.lifetime, "encryption-key-lifetime", model.DefaultKeyLifetime,
		"time until WireGuard keys and the gossip key are replaced")
	fl.BoolVar(&f.rotate, "rotate-encryption-keys", false, "replace all WireGuard keys and the gossip key now")
}

// apply copies the flags that were given to the settings.
func (f *encryptionFlags) apply(cmd *cobra.Command, e *model.Encryption) error {
	switch {
	case f.port == 0:
		return usagef("--encryption-port 0: expected a port from 1024 to 65535")
	case f.lifetime <= 0:
		return usagef("--encryption-key-lifetime %v: expected a duration above 0", f.lifetime)
	}
	given := cmd.Flags().Changed
	if given("encrypt-all") {
		e.All = f.all
	}
	if given("encryption-port") {
		e.Port = f.port
	}
	if given("encryption-key-lifetime") {
		e.KeyLifetime = f.lifetime
	}
	if f.rotate {
		e.KeyGeneration++
	}
	return nil
}
