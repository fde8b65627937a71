package taskconfig

import (
	"math"
	"sync"

	"github.com/drover-io/drover/internal/values"
)

// optionEntry describes one key of a config block: how it is decoded, both at job submission and at task start, and how
// docs/reference/container-options.md documents it.
type optionEntry struct {
	key          string
	valueType    string // the type, as documented
	defaultValue string // the default, as documented
	nodeSetting  string // the setting in the node's drivers { containerd } block that some or all values require
	description  string
	example      string // HCL for a config block
	read         func(o *Options) reader
}

// optionTable returns the supported keys. Callers must not modify the result.
var optionTable = sync.OnceValue(func() []optionEntry {
	var all []optionEntry
	for _, part := range [][]optionEntry{programOptions(), imageOptions(), fileOptions(), networkOptions(),
		privilegeOptions(), limitOptions(), terminalOptions()} {
		all = append(all, part...)
	}
	return all
})

func programOptions() []optionEntry {
	return []optionEntry{
		{"command", "string", "the image's Cmd", "", "Program to run, or first argument of the image's entrypoint; " +
			"replaces the image's Cmd", `command = "serve"`,
			func(o *Options) reader { return into(&o.Command, text) }},
		{"args", "list of strings", "none", "", "Arguments of the program", `args = ["--port", "${NOMAD_PORT_http}"]`,
			func(o *Options) reader { return into(&o.Args, texts) }},
		{"entrypoint", "list of strings", "the image's Entrypoint", "", "Replaces the image's Entrypoint and Cmd; " +
			"[\"\"] removes both", `entrypoint = ["/bin/sh", "-c"]`,
			func(o *Options) reader { return o.readEntrypoint }},
		{"work_dir", "path", "the image's WorkingDir", "", "Working directory", `work_dir = "/srv"`,
			func(o *Options) reader { return into(&o.WorkDir, absolute) }},
		{"labels", "map", "none", "", "Labels of the container", `labels { team = "platform" }`,
			func(o *Options) reader { return o.readLabels }},
		{"init", "true or false", "false", "", "Run a small init as PID 1, which forwards signals and reaps orphaned processes", `init = true`,
			func(o *Options) reader { return into(&o.Init, values.Bool) }},
		{"docker_defaults", "true or false", "false", "", "As in Docker: HOSTNAME is set; /etc/hosts, /etc/hostname " +
			"and /etc/resolv.conf are writable copies; /.dockerenv and /etc/mtab exist; a tmpfs has the mode of the " +
			"image's directory by default; any user can ping, except in the node's network; and a user " +
			"with a group, such as 1000:1000, gets no further groups from the image", `docker_defaults = true`,
			func(o *Options) reader { return into(&o.DockerDefaults, values.Bool) }},
	}
}

func imageOptions() []optionEntry {
	return append([]optionEntry{
		{"image", "string", "required", "", "Name of an image, or file:///path.tar for a Docker or OCI archive on " +
			"the node", `image = "docker.io/library/nginx:1.27"`,
			func(o *Options) reader { return into(&o.Image, imageText) }},
		{"force_pull", "true or false", "false; true for an unpinned tag latest", "",
			"Take the newest build of the tag when the job is restarted and for each run; if unpinned, at every start",
			`force_pull = true`,
			func(o *Options) reader { return into(&o.ForcePull, values.Bool) }},
		{"image_pull_timeout", "duration", "the node's setting, or 5m", "",
			"How long an image pull may receive no data, including retries",
			`image_pull_timeout = "10m"`,
			func(o *Options) reader { return into(&o.PullTimeout, timeout) }},
		{"auth", "block: username, password, server_address", "the node's credentials", "",
			"Credentials for the image's registry, used instead of the node's",
			`auth {
  username       = "deploy"
  password       = "${env["REGISTRY_PASSWORD"]}"
  server_address = "registry.example.com"
}`,
			func(o *Options) reader { return o.readAuth }},
		{"auth_soft_fail", "true or false", "false", "",
			"Do not report a failure of the node's credential helper, which never stops a public pull",
			`auth_soft_fail = true`,
			func(o *Options) reader { return into(&o.AuthSoftFail, values.Bool) }},
	}, healthcheckOptions()...)
}

func fileOptions() []optionEntry {
	return []optionEntry{
		{"volumes", "list of source:target[:options]", "none", "volumes { enabled = true }",
			"Bind mounts. A relative source is resolved from the task directory (local/site, app.conf, " +
				"../alloc/data/x). An absolute source is a host path and requires the node setting; a missing " +
				"one is created as a directory. A plain name " +
				"(data:/var/lib) is a named volume; see mount. Options: ro, rw, a propagation mode and, for named " +
				"volumes, nocopy; z and Z have no effect. A mount at /dev or /sys replaces the container's own",
			`volumes = ["local/site:/usr/share/nginx/html:ro", "../alloc/data/cache:/cache"]`,
			func(o *Options) reader { return o.ReadVolumes }},
		{"mount", "block, repeatable: type, target, source, readonly, bind_options, tmpfs_options, volume_options",
			"none", "volumes { enabled = true }", "Mount of type bind (like volumes, but the source must exist), " +
				"tmpfs, or volume (a named directory on the node that outlives the allocation; a new one is filled " +
				"from the image). Only host paths require the node setting",
			`mount {
  type   = "tmpfs"
  target = "/scratch"
  tmpfs_options { size = 16777216 }
}`,
			func(o *Options) reader { return o.readMounts("mount") }},
		{"mounts", "list of mounts", "none", "volumes { enabled = true }", "Like mount, as a list",
			`mounts = [{ type = "volume", target = "/var/lib/db", source = "db" }]`,
			func(o *Options) reader { return o.readMounts("mounts") }},
		{"devices", "list: host_path, container_path, cgroup_permissions", "none", "allow_devices",
			"Host devices to expose to the container; the node setting lists the allowed paths",
			`devices = [{ host_path = "/dev/fuse", container_path = "/dev/fuse", cgroup_permissions = "rwm" }]`,
			func(o *Options) reader { return o.readDevices }},
		{"shm_size", "bytes, or a string with a unit", "64 MiB", "", "Size of /dev/shm", `shm_size = "256m"`,
			func(o *Options) reader { return into(&o.ShmSize, size) }},
		{"readonly_rootfs", "true or false", "false", "",
			"Make the root file system read-only, except for /alloc, /local, /secrets, mounts and the image's volumes",
			`readonly_rootfs = true`,
			func(o *Options) reader { return into(&o.ReadOnly, values.Bool) }},
		{"mount_task_dirs", "true or false", "true", "",
			"Mount /alloc, /local and /secrets. With false, the container sees only the parts that it mounts itself",
			`mount_task_dirs = false`,
			func(o *Options) reader { return o.readMountTaskDirs }},
	}
}

func networkOptions() []optionEntry {
	return []optionEntry{
		{"ports", "list of port labels", "all ports of the group", "",
			"Ports of the group that the task uses. If one of them maps to a different container port (to), the " +
				"allocation gets its own IP address",
			`ports = ["http"]`,
			func(o *Options) reader { return into(&o.Ports, texts) }},
		{"port_map", "map of port label to number", "none", "",
			"Legacy alternative to ports combined with to in the group's port blocks",
			`port_map { http = 80 }`,
			func(o *Options) reader { return o.readPortMap }},
		{"network_mode", "bridge, host or none", "the group's mode", "",
			"bridge: the allocation has its own IP address; host: the node's network; none: a loopback interface only",
			`network_mode = "none"`,
			func(o *Options) reader { return o.readNetworkMode }},
		{"hostname", "string", "the group's host name", "", "Host name of the container", `hostname = "box"`,
			func(o *Options) reader { return into(&o.Hostname, hostNameText) }},
		{"node_timezone", "bool", "false", "", "Mount the node's /etc/localtime and /etc/timezone read-only, if it " +
			"has them", `node_timezone = true`, func(o *Options) reader { return into(&o.Timezone, values.Bool) }},
		{"domainname", "string", "none", "", "Domain of the container's full host name", `domainname = "example.com"`,
			func(o *Options) reader { return into(&o.Domainname, hostNameText) }},
		{"extra_hosts", "list of name:address", "none", "", "Entries to add to the container's /etc/hosts; the " +
			"address host-gateway stands for the node",
			`extra_hosts = ["db.internal:10.0.0.7"]`,
			func(o *Options) reader { return o.readExtraHosts }},
		{"dns_servers", "list of addresses", "the node's", "", "DNS servers", `dns_servers = ["10.0.0.53"]`,
			func(o *Options) reader { return o.readDNSServers }},
		{"dns_search_domains", "list of names", "the node's", "", "DNS search domains",
			`dns_search_domains = ["example.com"]`,
			func(o *Options) reader { return o.readDNSWords(&o.DNS.Search) }},
		{"dns_options", "list of strings", "the node's", "", "Resolver options, see resolv.conf(5)",
			`dns_options = ["ndots:1"]`,
			func(o *Options) reader { return o.readDNSWords(&o.DNS.Options) }},
	}
}

func privilegeOptions() []optionEntry {
	return []optionEntry{
		{"privileged", "true or false", "false", "allow_privileged = true",
			"Grant all capabilities and devices, and mask no paths", `privileged = true`,
			func(o *Options) reader { return into(&o.Privileged, values.Bool) }},
		{"cap_add", "list of capabilities", "none", "allow_caps",
			"Capabilities to add to the defaults; the node setting lists the allowed ones, or \"all\"",
			`cap_add = ["net_raw"]`,
			func(o *Options) reader { return readCaps(&o.CapAdd) }},
		{"cap_drop", "list of capabilities, or all", "none", "", "Capabilities to remove from the defaults",
			`cap_drop = ["all"]`,
			func(o *Options) reader { return readCaps(&o.CapDrop) }},
		{"security_opt", "list of strings", "no-new-privileges, seccomp, AppArmor, parts of /proc masked",
			"allow_unconfined = true", "no-new-privileges=false allows setuid programs; apparmor=PROFILE selects a " +
				"profile loaded on the node; seccomp=unconfined, apparmor=unconfined and systempaths=unconfined " +
				"require the node setting",
			`security_opt = ["no-new-privileges=false"]`,
			func(o *Options) reader { return o.readSecurity }},
		{"group_add", "list of groups", "none", "", "Additional groups of the user: IDs, or names defined in the image",
			`group_add = ["5000"]`,
			func(o *Options) reader { return into(&o.GroupAdd, texts) }},
		{"pid_mode", "host", "private", "allow_privileged = true", "host: share the node's PID namespace",
			`pid_mode = "host"`,
			func(o *Options) reader { return o.readMode(&o.PIDMode) }},
		{"ipc_mode", "host, private or none", "private", "allow_privileged = true",
			"host: share the node's IPC namespace, which requires the node setting; none: no /dev/shm", `ipc_mode = "private"`,
			func(o *Options) reader { return o.readMode(&o.IPCMode, "none") }},
		{"uts_mode", "host", "private", "allow_privileged = true", "host: share the node's host name",
			`uts_mode = "host"`,
			func(o *Options) reader { return o.readMode(&o.UTSMode) }},
		{"cgroupns", "host or private", "private with cgroup v2, otherwise host", "allow_privileged = true",
			"private: the container's own cgroup is the root; host: share the node's cgroup namespace, which " +
				"requires the node setting",
			`cgroupns = "private"`,
			func(o *Options) reader { return into(&o.CgroupNS, oneOf("", "host", "private")) }},
		{"userns_mode", "host", "host", "", "Accepted for compatibility; containers always use the node's user IDs",
			`userns_mode = "host"`,
			func(*Options) reader { var mode string; return into(&mode, oneOf("", "host")) }},
		{"sysctl", "map", "none", "", "Namespaced kernel parameters: kernel.shm*, kernel.msg*, kernel.sem, " +
			"fs.mqueue.*, and net.* unless the task uses the node's network",
			`sysctl = { "kernel.msgmax" = "16384" }`,
			func(o *Options) reader { return o.readSysctl }},
	}
}

func limitOptions() []optionEntry {
	const maxPids = math.MaxInt32
	return []optionEntry{
		{"cpu_hard_limit", "true or false", "false", "",
			"Limit the task to its CPU reservation, even if the node has idle CPU", `cpu_hard_limit = true`,
			func(o *Options) reader { return into(&o.CPUHardLimit, values.Bool) }},
		{"cpu_cfs_quota", "microseconds, at least 1000", "none", "",
			"CPU time that the task may use in each period, whatever it reserves: 150000 is 1.5 cores with the " +
				"default period. Overrides cpu_hard_limit",
			`cpu_cfs_quota = 150000`,
			func(o *Options) reader { return into(&o.CPUQuota, number(1000, math.MaxInt32)) }},
		{"cpu_cfs_period", "microseconds, 1000 to 1000000", "100000", "",
			"Period over which the CPU limit is enforced", `cpu_cfs_period = 50000`,
			func(o *Options) reader { return into(&o.CPUPeriod, number(1000, 1_000_000)) }},
		{"memory_hard_limit", "MiB", "resources.memory_max, or resources.memory", "",
			"Hard memory limit; resources.memory is then the scheduler's reservation and the soft limit. Use -1 for no limit", `memory_hard_limit = 512`,
			func(o *Options) reader { return into(&o.MemoryHardMiB, number(-1, 1<<30)) }},
		{"pids_limit", "number", "the node's setting, or 4096", "", "Maximum number of processes and threads", `pids_limit = 200`,
			func(o *Options) reader { return into(&o.PidsLimit, number(0, maxPids)) }},
		{"ulimit", "map of name to soft[:hard]", "nofile 65536:524288; otherwise containerd's", "",
			"Per-process limits: core, cpu, data, fsize, locks, memlock, msgqueue, nice, nofile, nproc, rss, rtprio, rttime, sigpending, stack, as. Use -1 or unlimited for no limit", `ulimit { nofile = "2048:4096" }`,
			func(o *Options) reader { return o.readUlimit }},
		{"oom_score_adj", "0 to 1000", "200", "",
			"OOM score adjustment; a task with a higher value is killed first when the node runs out of memory",
			`oom_score_adj = 500`,
			func(o *Options) reader { return o.readOOMScore }},
	}
}

func terminalOptions() []optionEntry {
	return []optionEntry{
		{"tty", "true or false", "false", "", "Allocate a terminal; standard error then goes to standard output",
			`tty = true`,
			func(o *Options) reader { return into(&o.TTY, values.Bool) }},
		{"interactive", "true or false", "false", "", "Keep standard input open", `interactive = true`,
			func(o *Options) reader { return into(&o.Interactive, values.Bool) }},
		{"logging", "block: type", "output is stored on the node", "",
			"none: discard the output. Other types are ignored with a warning: output stays on the node, limited by the task's logs block", `logging { type = "none" }`,
			func(o *Options) reader { return o.readLogging }},
	}
}

// unsupportedOption is a key of Nomad's Docker or Podman driver that this driver does not implement.
type unsupportedOption struct {
	key      string
	harmless bool // the task can run without the key
	reason   string
}

// unsupportedOptions returns those keys. A key that is not harmless is rejected, because ignoring it would not run what
// the user specified.
func unsupportedOptions() []unsupportedOption {
	const (
		address = "the address is assigned from the pod network; reach the task by its service name or its ports"
		windows = "the key applies only to Windows"
		swap    = "tasks do not use swap; resources.memory is their limit"
		image   = "the image for the node's platform is used"
	)
	return []unsupportedOption{
		{"load", false, "specify the archive as the image: image = \"file:///path/on/the/node.tar\""},
		{"volume_driver", false, "Drover has no Docker volume plugins; for a persistent directory on the node use " +
			"mount { type = \"volume\" }"},
		{"runtime", false, "containers always run with the node's runc; remove the key"},
		{"advertise_ipv6_address", true, "services advertise IPv4 addresses"},
		{"network_aliases", true, "the names do not resolve; list them in the aliases of a service, or use the " +
			"service's name"},
		{"ipv4_address", true, address},
		{"ipv6_address", true, address},
		{"static_ips", true, address},
		{"mac_address", true, address},
		{"static_mac", true, address},
		{"cpuset_cpus", true, "the task runs on any shared core; reserve whole cores with resources { cores = N }"},
		{"storage_opt", true, "the writable layer counts towards the group's disk; set ephemeral_disk { size = N }"},
		{"isolation", true, windows},
		{"windows_allow_insecure_container_admin", true, windows},
		{"healthchecks", true, "health checks declared in the image are not run"},
		{"container_exists_attempts", true, "leftovers of earlier attempts are removed before a start"},
		{"userns", true, "containers use the node's user IDs; set the task's user to avoid running as root"},
		{"selinux_opts", true, "Drover applies no SELinux labels"},
		{"init_path", true, "init = true runs a built-in init"},
		{"socket", true, "containers run with containerd, not through a Podman socket"},
		{"memory_reservation", true, "reserve memory with resources.memory, and set the limit with memory_max"},
		{"memory_swap", true, swap},
		{"memory_swappiness", true, swap},
		{"os", true, image},
		{"arch", true, image},
		{"variant", true, image},
	}
}
