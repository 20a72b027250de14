# The Vagrantfile inside the box. Without KVM the hosts are emulated, and all takes many times as long.
kvm = File.exist?("/dev/kvm") && File.read("/proc/cpuinfo").match?(/\b(vmx|svm)\b/)

Vagrant.configure("2") do |config|
  config.ssh.private_key_path = File.join(__dir__, "key")
  config.vm.boot_timeout = config.vm.graceful_halt_timeout = 1200
  config.vm.provider "libvirt" do |machine|
    machine.graphics_type = "none"
    unless kvm
      machine.driver = "qemu"
      machine.cpu_mode = "custom"
      machine.cpu_model = "qemu64"
    end
  end
end
