package main

// architecture describes how to emulate one kind of processor.
type architecture struct {
	emulator, emulatorPackage string
	board                     string
	countingCPU               string // the processor for -icount
	console                   string // the guest's name of the first serial port
	statusPort                string // and of the second
	statusDevice              string // the emulator's device for that
	options                   string // for the kernel, with -icount
}

var architectures = map[string]architecture{
	"amd64": {
		emulator: "qemu-system-x86_64", emulatorPackage: "qemu-system-x86", board: "q35",
		countingCPU: "qemu64,+rdrand", // it copies words, not bytes
		console:     "ttyS0", statusPort: "ttyS1", statusDevice: "isa-serial,index=1", options: "tsc=reliable",
	},
	"arm64": {
		emulator: "qemu-system-aarch64", emulatorPackage: "qemu-system-arm", board: "virt",
		countingCPU: "cortex-a72", // as in a Raspberry Pi 4
		console:     "ttyAMA0", statusPort: "ttyS0", statusDevice: "pci-serial", options: "random.trust_bootloader=on",
	},
}
