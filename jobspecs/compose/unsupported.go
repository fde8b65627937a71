package compose

import (
	"reflect"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/drover-io/drover/internal/convert/hclgen"
)

// convertedKeys lists the service keys that are converted, and those that are irrelevant in a cluster.
const convertedKeys = `image build entrypoint command environment env_file working_dir user volumes tmpfs configs secrets ports
	expose depends_on links healthcheck restart deploy scale labels label_file logging hostname extra_hosts network_mode
	networks dns dns_search dns_opt init tty stdin_open read_only pull_policy privileged cap_add cap_drop security_opt
	group_add pid ipc uts devices shm_size pids_limit oom_score_adj ulimits sysctls mem_limit mem_reservation cpus gpus
	stop_signal stop_grace_period platform profiles extends
	name container_name attach develop annotations cgroup_parent cpu_shares memswap_limit userns_mode domainname`

// convertedDeployKeys is like convertedKeys for the deploy section.
const convertedDeployKeys = `mode replicas labels update_config resources restart_policy placement rollback_config`

// alternatives returns advice for keys that cannot be converted. Other such keys are reported without advice.
func alternatives() map[string]string {
	const hook = "to run a command alongside the task, add a task with a lifecycle block to the group"
	return map[string]string{
		"cpuset":         "reserve whole cores: resources { cores = 2 }",
		"external_links": "put the address of the other container in the environment",
		"mac_address":    "the node assigns the addresses of an allocation",
		"models":         "run the model as a separate service and put its address in the environment",
		"post_start":     hook, "pre_start": hook, "pre_stop": hook,
		"provider":             "providers are programs on the Compose host: run what it provides in another way",
		"runtime":              "containers run with the node's runc",
		"storage_opt":          "limit the allocation's disk space: ephemeral_disk { size = 1000 } in the group",
		"volumes_from":         "list the volumes again in this service",
		"deploy.endpoint_mode": "the service's name resolves to the addresses of its allocations, as with dnsrr",
	}
}

// noteUnsupported adds a note for each key of a service that was not converted.
func (c *converter) noteUnsupported(s *service) {
	c.noteUnsupportedFields(s.Name+".", "", reflect.ValueOf(s.ServiceConfig), convertedKeys)
	if s.Deploy != nil {
		c.noteUnsupportedFields(s.Name+".", "deploy.", reflect.ValueOf(*s.Deploy), convertedDeployKeys)
	}
}

func (c *converter) noteUnsupportedFields(at, prefix string, v reflect.Value, known string) {
	for i := range v.NumField() {
		f := v.Type().Field(i)
		key, _, _ := strings.Cut(f.Tag.Get("yaml"), ",")
		switch {
		case f.Anonymous:
			c.noteUnsupportedFields(at, prefix, v.Field(i), known)
		case key == "" || key == "-" || key[0] == '#' || hclgen.IsEmpty(v.Field(i)) || contains(known, key):
		case alternatives()[prefix+key] == "":
			c.note(at+prefix+key, "is ignored: job files have no equivalent")
		default:
			c.note(at+prefix+key, "is ignored: "+alternatives()[prefix+key])
		}
	}
}

func contains(args, word string) bool {
	return strings.Contains(" "+strings.Join(strings.Fields(args), " ")+" ", " "+word+" ")
}

// keysOf returns the YAML keys of a struct type.
func keysOf(t reflect.Type) (keys []string) {
	for i := range t.NumField() {
		f := t.Field(i)
		key, _, _ := strings.Cut(f.Tag.Get("yaml"), ",")
		if f.Anonymous {
			keys = append(keys, keysOf(f.Type)...)
		} else if key != "" && key != "-" && key[0] != '#' {
			keys = append(keys, key)
		}
	}
	return keys
}

// noteProject adds the notes that concern the project as a whole.
func (c *converter) noteProject() {
	c.noteNetworks()
	for _, name := range sorted(c.project.DisabledServices) {
		profile := strings.Join(c.project.DisabledServices[name].Profiles, " or ")
		c.note(name+".profiles", "is omitted because it belongs to a profile: use --profile "+profile+" to include it")
	}
	if len(c.project.Jobs) > 0 {
		c.note("jobs", "are omitted: write a batch job for each, with a periodic block if it has a schedule")
	}
	c.notePlainSecrets()
}

var serviceType = reflect.TypeFor[types.ServiceConfig]()
