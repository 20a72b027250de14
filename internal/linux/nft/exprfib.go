package nft

import (
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// SaddrLocal is `fib saddr type local`.
func SaddrLocal() Part {
	return part(&expr.Fib{Register: reg0, FlagSADDR: true, ResultADDRTYPE: true}, compare(expr.CmpOpEq, native(unix.RTN_LOCAL)))
}

// DaddrUnicast is `fib daddr type unicast`: the destination is another machine.
func DaddrUnicast() Part {
	return part(&expr.Fib{Register: reg0, FlagDADDR: true, ResultADDRTYPE: true}, compare(expr.CmpOpEq, native(unix.RTN_UNICAST)))
}
