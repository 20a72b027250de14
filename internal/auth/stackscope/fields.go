package stackscope

import (
	"reflect"
	"strings"

	"github.com/swarmnet/swarmnet/model"
)

// permittedFields has the fields that a holder's specs may set, by type. Any other field must be zero, so a new one is
// refused until it is listed here. The checks of this package limit the values of those after a "|".
var permittedFields = map[reflect.Type]map[string]bool{
	reflect.TypeFor[model.ServiceSpec](): fields(`Replicas EndpointMode Update Rollback AllowFrom AllowTo KeepAddresses
		MaxConcurrent DrainDelay Affinity Prefer Balance DockerForm | Name Labels Mode Task Networks Ports`),
	reflect.TypeFor[model.NetworkAttachment](): fields(`| Network Aliases`),
	reflect.TypeFor[model.PortSpec]():          fields(`Name Protocol Target PrefixLen OneFamily | Published Mode HostIP`),
	reflect.TypeFor[model.UpdateConfig]():      fields(`Parallelism Delay Order FailureAction Monitor MaxFailureRatio`),
	reflect.TypeFor[model.TaskSpec](): fields(`Env Dir DNS Hosts Restart Placement Health StopSignal StopGracePeriod
		ForceUpdate User Stdin TTY Resources Sysctls NodeLoss ReportUnhealthy |
		Hostname Labels Ulimits Privileges Mounts OOMScoreAdj Container Secrets Templates NetworkMode RunOf`),
	reflect.TypeFor[model.DNSConfig]():     fields(`Servers Search Options`),
	reflect.TypeFor[model.HostEntry]():     fields(`Name Addr`),
	reflect.TypeFor[model.RestartPolicy](): fields(`Condition Delay MaxAttempts Window`),
	reflect.TypeFor[model.Placement]():     fields(`Constraints MaxPerNode Spread Platforms`),
	reflect.TypeFor[model.HealthCheck](): fields(`Command TCPPort HTTPPath Interval Timeout Retries StartPeriod ReportOnly
		StartInterval Defaults`),
	reflect.TypeFor[model.CheckDefaults]():  fields(`Interval Timeout Retries`),
	reflect.TypeFor[model.TaskResources]():  fields(`Limits Reservations`),
	reflect.TypeFor[model.Limits]():         fields(`NanoCPUs MemoryBytes Pids`),
	reflect.TypeFor[model.Resources]():      fields(`NanoCPUs MemoryBytes`),
	reflect.TypeFor[model.Ulimit]():         fields(`Soft Hard | Name`),
	reflect.TypeFor[model.Privileges]():     fields(`CapDrop | CapAdd NoNewPrivileges`),
	reflect.TypeFor[model.NodeLossPolicy](): fields(`Action FenceAfter Implied`),
	reflect.TypeFor[model.SecretRef]():      fields(`Version Target Env UID GID Mode | Kind Name`),
	reflect.TypeFor[model.RunOf]():          fields(`Service Labels Global Attached | Name`), // the managers fill them in
	reflect.TypeFor[model.Container](): fields(`Image Pull PullChosen Entrypoint Args ReadOnly Init Groups ShmSizeBytes Log
		NoLog Check UnsetEnv`),
	reflect.TypeFor[model.LogLimits]():     fields(`MaxSizeBytes MaxFiles`),
	reflect.TypeFor[model.ImageCheck]():    fields(`Off Interval Timeout Retries StartPeriod StartInterval`),
	reflect.TypeFor[model.Mount]():         fields(`Target ReadOnly Tmpfs NoCopy Subpath CreateSource | Type Source Volume`),
	reflect.TypeFor[model.TmpfsOptions]():  fields(`SizeBytes Mode UID GID Exec`),
	reflect.TypeFor[model.VolumeOptions](): fields(`| Labels`),
	reflect.TypeFor[model.NetworkSpec]():   fields(`Internal Attachable IPv6 Encrypted Multicast | Name Labels Driver Options`),
}

// refusedFields says in the words of a refusal what each of the other fields would do.
var refusedFields = map[string]string{
	"NetworkAttachment.EndpointSettings": "choose its address",
	"NetworkAttachment.ChosenAddrs":      "choose its address",
	"PortSpec.PublishedTo":               "publish a port from a range",
	"TaskSpec.Command":                   runsOnHost,
	"Container.HostAccess":               "be privileged, share its host's namespaces, or change seccomp or AppArmor",
	"Container.Devices":                  "use its host's devices",
	"Container.CDIDevices":               "use its host's devices",
	"Mount.Propagation":                  "propagate mounts",
	"Mount.DockerAPI":                    bindsSocket,
	"VolumeOptions.Type":                 hasDriverOptions,
	"VolumeOptions.Device":               hasDriverOptions,
	"VolumeOptions.Options":              hasDriverOptions,
	"NetworkSpec.IPAM":                   "choose its subnets",
	"NetworkSpec.Ingress":                "carry the routing mesh",
	"NetworkSpec.LAN":                    "be on the hosts' LAN",
	"NetworkSpec.ConfigOnly":             "be on the hosts' LAN",
	"NetworkSpec.ConfigFrom":             "be on the hosts' LAN",
}

const (
	runsOnHost       = "run a program of its host"
	bindsSocket      = "bind Docker's socket"
	hasDriverOptions = "give a volume the options type, device or o" // they can bind any path
)

func fields(names string) map[string]bool {
	set := map[string]bool{}
	for name := range strings.FieldsSeq(strings.ReplaceAll(names, "|", " ")) {
		set[name] = true
	}
	return set
}

// checkFields refuses a spec that sets a field outside permittedFields.
func (s subject) checkFields(spec any) error {
	field := firstRefusedField(reflect.ValueOf(spec))
	if field == "" {
		return nil
	}
	if action, isClassified := refusedFields[field]; isClassified {
		return s.refuse(action)
	}
	return s.refuse("set " + field)
}

// firstRefusedField returns TYPE.FIELD, or "" if all fields that are set are permitted.
func firstRefusedField(v reflect.Value) string {
	switch v.Kind() {
	case reflect.Pointer:
		return firstRefusedField(v.Elem())
	case reflect.Slice, reflect.Map:
		for _, element := range v.Seq2() {
			if field := firstRefusedField(element); field != "" {
				return field
			}
		}
	case reflect.Struct:
		if !isOfModel(v.Type()) { // such as an address
			return ""
		}
		permitted := permittedFields[v.Type()]
		for i := range v.NumField() {
			if isEmpty(v.Field(i)) {
				continue
			}
			name := v.Type().Field(i).Name
			if !permitted[name] {
				return v.Type().Name() + "." + name
			}
			if field := firstRefusedField(v.Field(i)); field != "" {
				return field
			}
		}
	}
	return ""
}

func isOfModel(t reflect.Type) bool { return t.PkgPath() == reflect.TypeFor[model.Service]().PkgPath() }

func isEmpty(v reflect.Value) bool {
	if v.Kind() == reflect.Slice || v.Kind() == reflect.Map {
		return v.Len() == 0
	}
	return v.IsZero()
}
