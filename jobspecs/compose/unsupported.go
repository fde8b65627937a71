package compose

import (
	"reflect"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
)

// carried are the keys of a service that become a part of the job file, and those that mean nothing in a cluster.
const carried = `image build entrypoint command environment env_file working_dir user volumes tmpfs configs secrets ports
	expose depends_on links healthcheck restart deploy scale labels label_file logging hostname extra_hosts network_mode
	networks dns dns_search dns_opt init tty stdin_open read_only pull_policy privileged cap_add cap_drop security_opt
	group_add pid ipc uts devices shm_size pids_limit oom_score_adj ulimits sysctls mem_limit mem_reservation cpus gpus
	stop_signal stop_grace_period platform profiles extends
	name container_name attach develop annotations cgroup_parent cpu_shares memswap_limit userns_mode domainname`

// carriedDeploy are those of deploy.
const carriedDeploy = `mode replicas labels update_config resources restart_policy placement rollback_config`

// instead says what to do about a key that has no counterpart; a key that is in no list is reported without advice.
func instead() map[string]string {
	const hook = "a command that runs beside the task: add a task with a lifecycle block to the group"
	return map[string]string{
		"cpuset":         "reserve whole cores: resources { cores = 2 }",
		"external_links": "write the address of the other container into the environment",
		"mac_address":    "the node assigns the addresses of an allocation",
		"models":         "run the model as a service of its own, and name its address in the environment",
		"post_start":     hook, "pre_start": hook, "pre_stop": hook,
		"provider":             "it is a program of this machine: run what it provides in another way",
		"runtime":              "containers run with the node's runc",
		"storage_opt":          "limit the allocation's files: ephemeral_disk { size = 1000 } in the group",
		"volumes_from":         "write the volumes again for this service",
		"deploy.endpoint_mode": "the service's name resolves to the addresses of its allocations, as with dnsrr",
	}
}

// leftovers reports what a service says and the job file does not.
func (c *converter) leftovers(s *service) {
	c.unsaid(s.Name+".", "", reflect.ValueOf(s.ServiceConfig), carried)
	if s.Deploy != nil {
		c.unsaid(s.Name+".", "deploy.", reflect.ValueOf(*s.Deploy), carriedDeploy)
	}
}

func (c *converter) unsaid(at, prefix string, v reflect.Value, known string) {
	for i := range v.NumField() {
		f := v.Type().Field(i)
		key, _, _ := strings.Cut(f.Tag.Get("yaml"), ",")
		switch {
		case f.Anonymous:
			c.unsaid(at, prefix, v.Field(i), known)
		case key == "" || key == "-" || key[0] == '#' || empty(v.Field(i)) || contains(known, key):
		case instead()[prefix+key] == "":
			c.note(at+prefix+key, "is left out: a job file has nothing like it")
		default:
			c.note(at+prefix+key, "is left out: "+instead()[prefix+key])
		}
	}
}

func contains(words, word string) bool {
	return strings.Contains(" "+strings.Join(strings.Fields(words), " ")+" ", " "+word+" ")
}

func empty(v reflect.Value) bool {
	return v.IsZero() || (v.Kind() == reflect.Map || v.Kind() == reflect.Slice) && v.Len() == 0
}

// keysOf lists the keys that a service may have.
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

// leftProject reports what is different for the project as a whole.
func (c *converter) leftProject() {
	c.noteNetworks()
	for _, name := range sorted(c.project.DisabledServices) {
		profile := strings.Join(c.project.DisabledServices[name].Profiles, " or ")
		c.note(name+".profiles", "is left out, because it belongs to a profile: --profile "+profile+" takes it in")
	}
	if len(c.project.Jobs) > 0 {
		c.note("jobs", "are left out: write a job file of type batch for each, with a periodic block where it has a "+
			"schedule")
	}
	c.plainSecrets()
}

var serviceType = reflect.TypeFor[types.ServiceConfig]()
