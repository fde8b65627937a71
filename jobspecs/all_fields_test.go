package jobspecs

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// fieldSample lists non-default attributes of a block, one per line. in is the block with its required context, and %s
// for the line. where is the enclosing block: a job (J; B for batch, S for system), a group (G) or a task (T; V with a
// volume).
type fieldSample struct {
	where, in string
	lines     string
}

func nomadFieldSamples() []fieldSample {
	const shorthand = `
		regexp = "^a"
		version = ">= 1"
		semver = ">= 1"
		set_contains = "a,b"
		set_contains_any = "a,b"`
	const migrate = `
		max_parallel = 2
		health_check = "task_states"
		min_healthy_time = "20s"
		healthy_deadline = "7m"`
	const update = migrate + `
		progress_deadline = "20m"
		canary = 1
		auto_revert = true`
	const reschedule = `
		attempts = 3
		interval = "1h"
		delay = "40s"
		delay_function = "constant"
		max_delay = "2h"
		unlimited = false`
	const restart = `
		attempts = 7
		interval = "45m"
		delay = "20s"
		mode = "delay"
		render_templates = true`
	return []fieldSample{
		{"J", "%s", `
			name = "x"
			type = "batch"
			region = "north"
			namespace = "apps"
			datacenters = ["dc1"]
			node_pool = "big"
			priority = 70
			all_at_once = true
			meta { a = "b" }
			meta = { "a.b" = "c" }
			id = "other"
			ui { description = "x" }
			vault { role = "x" }
			consul { namespace = "x" }
			multiregion {}
			secret "x" { provider = "vault" }`},
		{"G", "%s", `
			count = 2
			shutdown_delay = "3s"
			stop_after_client_disconnect = "1m"
			max_client_disconnect = "1m"
			prevent_reschedule_on_lost = true
			meta { a = "b" }
			vault { role = "x" }
			consul { namespace = "x" }
			scaling { max = 3 }
			secret "x" { provider = "vault" }`},
		{"T", "%s", `
			user = "nobody"
			env { A = "b" }
			env = { "A.B" = "c" }
			meta { a = "b" }
			leader = true
			kill_timeout = "9s"
			kill_signal = "SIGINT"
			shutdown_delay = "3s"
			kind = "connect-proxy:x"
			vault { role = "x" }
			consul { namespace = "x" }
			secret "x" { provider = "vault" }
			identity { aud = ["x"] }
			action "x" { command = "y" }
			schedule {}
			scaling "cpu" { max = 3 }`},
		{"T", "resources { %s }", `
			cpu = 200
			cores = 2
			memory = 64
			memory_max = 900
			resize = "restart"
			secrets = 5
			device "nvidia/gpu" {}
			device "gpu" { count = 2 }
			numa { affinity = "prefer" }
			disk = 100
			iops = 100
			network { mbits = 10 }`},
		{"G", "network { %s }", `
			mode = "bridge"
			hostname = "x"
			dns { servers = ["192.0.2.1"] }
			cni { args = { a = "b" } }
			device = "eth0"
			cidr = "192.0.2.0/24"
			ip = "192.0.2.1"
			mbits = 10
			port "x" {}`},
		{"G", `network {
			port "x" { %s }
		}`, `
			static = 80
			to = 80
			host_network = "public"
			ignore_collision = true`},
		{"G", "service { %s }", `
			name = "x"
			provider = "consul"
			port = "9000"
			tags = ["x"]
			canary_tags = ["x"]
			meta { a = "b" }
			canary_meta { a = "b" }
			address_mode = "host"
			address = "192.0.2.1"
			on_update = "ignore"
			task = "t"
			enable_tag_override = true
			tagged_addresses { lan = "192.0.2.1" }
			weights { passing = 2 }
			identity { aud = ["x"] }
			connect { native = true }
			cluster = "x"
			kind = "x"`},
		{"G", `service {
			port = "9000"
			check_restart { limit = 2 }
			check {
				type = "http"
				path = "/"
				interval = "10s"
				timeout = "2s"
				%s
			}
		}`, `
			method = "POST"
			body = "x"
			header { X = ["y"] }
			protocol = "https"
			port = "9001"
			name = "x"
			task = "t"
			address_mode = "host"
			initial_status = "passing"
			on_update = "ignore"
			tls_skip_verify = true
			tls_server_name = "x"
			success_before_passing = 2
			failures_before_critical = 2
			failures_before_warning = 2
			expose = true
			notes = "x"
			check_restart { limit = 3 }
			check_restart { grace = "5s" }
			check_restart { ignore_warnings = true }`},
		{"T", `service {
			port = "9000"
			check {
				type = "script"
				command = "/bin/x"
				interval = "10s"
				timeout = "2s"
				%s
			}
		}`, `args = ["x"]`},
		{"T", `service {
			port = "9000"
			check {
				type = "grpc"
				interval = "10s"
				timeout = "2s"
				%s
			}
		}`, `
			grpc_service = "x"
			grpc_use_tls = true`},
		{"J", "update { %s }", update},
		{"G", "update { %s }", update},
		{"G", "update {\ncanary = 1\n%s\n}", "auto_promote = true"},
		{"S", "update { %s }", `stagger = "1m"`},
		{"J", "migrate { %s }", migrate},
		{"G", "migrate { %s }", migrate},
		{"G", "restart { %s }", restart},
		{"T", "restart { %s }", restart},
		{"J", "reschedule { %s }", reschedule},
		{"G", "reschedule { %s }", reschedule},
		{"G", "disconnect { %s }", `
			lost_after = "1m"
			stop_on_client_after = "1m"
			replace = false
			reconcile = "keep_original"`},
		{"J", "constraint {\nattribute = \"${node.class}\"\nvalue = \"x\"\n%s\n}", `operator = "!="`},
		{"G", "constraint {\nattribute = \"${node.class}\"\n%s\n}", shorthand},
		{"T", "constraint {\nattribute = \"${node.class}\"\n%s\n}", shorthand},
		{"G", "constraint { %s }", `
			distinct_hosts = true
			distinct_property = "${meta.rack}"`},
		{"J", "affinity {\nattribute = \"${node.class}\"\nvalue = \"x\"\n%s\n}", `
			weight = -20
			operator = "!="`},
		{"T", "affinity {\nattribute = \"${node.class}\"\n%s\n}", shorthand},
		{"J", "spread {\nattribute = \"${node.class}\"\n%s\n}", `
			weight = 20
			target "x" { percent = 20 }`},
		{"G", "ephemeral_disk { %s }", `
			size = 500
			sticky = true
			migrate = true`},
		{"G", "volume \"v\" {\ntype = \"host\"\nsource = \"x\"\n%s\n}", `
			read_only = true
			sticky = true
			per_alloc = true
			access_mode = "single-node-reader-only"
			attachment_mode = "file-system"
			attachment_mode = "block-device"
			mount_options { fs_type = "ext4" }`},
		{"G", "volume \"v\" {\nsource = \"x\"\n%s\n}", `type = "csi"`},
		{"V", "volume_mount {\nvolume = \"v\"\ndestination = \"/x\"\n%s\n}", `
			read_only = true
			propagation_mode = "host-to-task"
			selinux_label = "z"`},
		{"T", "template {\ndata = \"x\"\ndestination = \"local/x\"\n%s\n}", `
			change_mode = "noop"
			change_signal = "SIGUSR1"
			change_script { command = "/x" }
			env = true
			perms = "600"
			uid = 1
			gid = 1
			splay = "1s"
			once = true
			left_delimiter = "[["
			right_delimiter = "]]"
			wait { min = "1s" }
			error_on_missing_key = true
			vault_grace = "1s"`},
		{"T", "template {\ndestination = \"local/x\"\n%s\n}", `source = "local/y"`},
		{"T", `template {
			data = "x"
			destination = "local/x"
			change_mode = "script"
			change_script {
				command = "/x"
				%s
			}
		}`, `
			args = ["x"]
			timeout = "9s"
			fail_on_error = true
			run_on_first_render = true`},
		{"T", "artifact {\nsource = \"https://example.org/x.zip\"\n%s\n}", `
			destination = "local/y"
			mode = "dir"
			options { archive = "false" }
			headers { X = "y" }
			insecure = true
			chown = true`},
		{"T", "lifecycle {\nhook = \"prestart\"\n%s\n}", `sidecar = true`},
		{"T", "logs { %s }", `
			max_files = 3
			max_file_size = 5
			disabled = true`},
		{"B", "periodic {\ncron = \"@daily\"\n%s\n}", `
			enabled = false
			prohibit_overlap = true
			time_zone = "Europe/Berlin"`},
		{"B", "periodic { %s }", `crons = ["@daily", "@weekly"]`},
		{"B", "parameterized { %s }", `
			payload = "forbidden"
			meta_required = ["x"]
			meta_optional = ["x"]`},
	}
}

// TestNomadFieldsAreRecognized checks that every Nomad field either changes the job or gets a diagnostic that names it.
func TestNomadFieldsAreRecognized(t *testing.T) {
	for _, k := range nomadFieldSamples() {
		for line := range strings.Lines(k.lines) {
			if line = strings.TrimSpace(line); line == "" {
				continue
			}
			name := regexp.MustCompile(`^\w+`).FindString(line)
			without, _ := Parse(Source{Data: []byte(k.file(""))}, Inputs{})
			with, ds := Parse(Source{Data: []byte(k.file(line))}, Inputs{})
			errs := ds.Error()
			switch {
			case strings.Contains(errs, "unknown"):
				t.Errorf("%s in %s: %s", line, k.in, errs)
			case with == nil && !strings.Contains(errs, name):
				t.Errorf("%s in %s is rejected with an error that does not name it: %s", line, k.in, errs)
			case with != nil && len(ds) == 0 && cmp.Equal(without, with):
				t.Errorf("%s in %s changes nothing", line, k.in)
			}
		}
	}
}

// file returns a job file that contains line in the sample's block.
func (k fieldSample) file(line string) string {
	parts := map[string]string{"J": "", "G": "", "T": ""}
	where, kind := k.where, "service"
	switch where {
	case "B":
		where, kind = "J", "batch"
	case "S":
		where, kind = "J", "system"
	case "V":
		where = "T"
		parts["G"] = "volume \"v\" {\ntype = \"host\"\nsource = \"x\"\n}"
	}
	parts[where] += strings.Replace(k.in, "%s", "\n"+line+"\n", 1)
	if !strings.HasPrefix(line, "type") || k.in != "%s" {
		parts["J"] += fmt.Sprintf("\ntype = %q", kind)
	}
	return fmt.Sprintf("job \"j\" {\n%s\ngroup \"g\" {\n%s\ntask \"main\" {\ndriver = \"exec\"\n}\n"+
		"task \"t\" {\ndriver = \"exec\"\n%s\n}\n}\n}\n", parts["J"], parts["G"], parts["T"])
}
