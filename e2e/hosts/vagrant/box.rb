# The Vagrantfile inside the box. Without KVM the hosts are emulated, and all takes many times as long.
kvm = File.exist?("/dev/kvm") && File.read("/proc/cpuinfo").match?(/\b(vmx|svm)\b/)

Vagrant.configure("2") do |config|
  config.ssh.private_key_path = File.join(__dir__, "key")
  config.vm.boot_timeout = config.vm.graceful_halt_timeout = 1200
  config.vm.provider "libvirt" do |machine|
    machine.kernel = File.join(__dir__, "vmlinuz")
    machine.initrd = File.join(__dir__, "initrd")
    machine.graphics_type = "none"
    words = %w[console=ttyS0 quiet net.ifnames=0]
    unless kvm
      machine.driver = "qemu"
      machine.cpu_mode = "custom"
      machine.cpu_model = "qemu64"
      # Emulated processors that wait for each other waste the time of the real ones.
      words += %w[nr_cpus=1 mitigations=off no_timer_check systemd.default_timeout_start_sec=600]
    end
    machine.cmd_line = words.join(" ")
  end
end
