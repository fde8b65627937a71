package taskconfig

import (
	"math"

	"github.com/drover-io/drover/internal/values"
)

// optionEntry is one key of a config block: what checks it when a job is submitted, what reads it when a task starts,
// and what docs/reference/container-options.md says of it.
type optionEntry struct {
	key     string
	takes   string // for people
	preset  string // what it is when it is not given
	needs   string // setting of the node's drivers { containerd } block without which some or all of it is refused
	meaning string
	example string // as it stands in a config block
	read    func(o *Options) reader
}

// optionTable lists the keys that work.
func optionTable() []optionEntry {
	var all []optionEntry
	for _, part := range [][]optionEntry{programOptions(), imageOptions(), fileOptions(), networkOptions(),
		rightOptions(), limitOptions(), terminalOptions()} {
		all = append(all, part...)
	}
	return all
}

func programOptions() []optionEntry {
	return []optionEntry{
		{"command", "string", "the image's Cmd", "", "Program to run, or first argument of the image's entrypoint; " +
			"replaces the image's Cmd", `command = "serve"`,
			func(o *Options) reader { return into(&o.Command, text) }},
		{"args", "list of strings", "none", "", "Arguments of the program", `args = ["--port", "${NOMAD_PORT_http}"]`,
			func(o *Options) reader { return into(&o.Args, texts) }},
		{"entrypoint", "list of strings", "the image's", "", "Replaces the image's Entrypoint and Cmd; " +
			"[\"\"] removes both", `entrypoint = ["/bin/sh", "-c"]`,
			func(o *Options) reader { return o.readEntrypoint }},
		{"work_dir", "path", "the image's", "", "Working directory", `work_dir = "/srv"`,
			func(o *Options) reader { return into(&o.WorkDir, absolute) }},
		{"labels", "map", "none", "", "Labels of the container", `labels { team = "herders" }`,
			func(o *Options) reader { return o.readLabels }},
		{"init", "true or false", "false", "", "Run a small init as process 1, which forwards signals and reaps " +
			"orphaned processes", `init = true`,
			func(o *Options) reader { return into(&o.Init, values.Bool) }},
	}
}

func imageOptions() []optionEntry {
	return []optionEntry{
		{"image", "string", "required", "", "Name of an image, or file:///path.tar for a Docker or OCI archive on " +
			"the node", `image = "docker.io/library/nginx:1.27"`,
			func(o *Options) reader { return into(&o.Image, imageText) }},
		{"force_pull", "true or false", "false; always for latest or no tag", "",
			"Ask the registry at every start, even if the node has the tag", `force_pull = true`,
			func(o *Options) reader { return into(&o.ForcePull, values.Bool) }},
		{"image_pull_timeout", "duration", "the node's, 5m", "", "Time limit of a download, retries included",
			`image_pull_timeout = "10m"`,
			func(o *Options) reader { return into(&o.PullTimeout, timeout) }},
		{"auth", "block: username, password, server_address", "the node's logins", "",
			"Login for the image's registry, instead of the node's credentials",
			`auth {
  username       = "herder"
  password       = "${env["REGISTRY_PASSWORD"]}"
  server_address = "registry.example.com"
}`,
			func(o *Options) reader { return o.readAuth }},
		{"auth_soft_fail", "true or false", "false", "", "Pull without a login if the node's credential helper fails",
			`auth_soft_fail = true`,
			func(o *Options) reader { return into(&o.AuthSoftFail, values.Bool) }},
	}
}

func fileOptions() []optionEntry {
	return []optionEntry{
		{"volumes", "list of source:target[:options]", "none", "volumes { enabled = true }",
			"Bind mounts. Relative sources are below the task's directory (local/site, app.conf, ../alloc/data/x); " +
				"absolute ones are paths of the node and need the setting; a mere name (data:/var/lib) is a volume, " +
				"see mount. Options: ro, rw, a propagation mode and, for volumes, nocopy. " +
				"A mount at /dev or /sys replaces the container's own",
			`volumes = ["local/site:/usr/share/nginx/html:ro", "../alloc/data/cache:/cache"]`,
			func(o *Options) reader { return o.ReadVolumes }},
		{"mount", "block, repeatable: type, target, source, readonly, bind_options, tmpfs_options, volume_options",
			"none", "volumes { enabled = true }", "Mount of type bind (like volumes, but the source must exist), " +
				"tmpfs, or volume (a named directory of the node that outlives the allocation; a new one is filled " +
				"from the image)",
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
			"Devices of the node; its setting lists the allowed paths",
			`devices = [{ host_path = "/dev/fuse", container_path = "/dev/fuse", cgroup_permissions = "rwm" }]`,
			func(o *Options) reader { return o.readDevices }},
		{"shm_size", "bytes, or a string with a unit", "64 MiB", "", "Size of /dev/shm", `shm_size = "256m"`,
			func(o *Options) reader { return into(&o.ShmSize, size) }},
		{"readonly_rootfs", "true or false", "false", "",
			"Make the root file system read-only, except for /alloc, /local, /secrets, mounts and the image's volumes",
			`readonly_rootfs = true`,
			func(o *Options) reader { return into(&o.ReadOnly, values.Bool) }},
	}
}

func networkOptions() []optionEntry {
	return []optionEntry{
		{"ports", "list of port labels", "all ports of the group", "",
			"Ports of the group that the task uses. One that names a port with another number inside (to) gives the " +
				"allocation an address of its own",
			`ports = ["http"]`,
			func(o *Options) reader { return into(&o.Ports, texts) }},
		{"port_map", "map of port label to number", "none", "", "Older form of ports, and of to in the group's ports",
			`port_map { http = 80 }`,
			func(o *Options) reader { return o.readPortMap }},
		{"network_mode", "bridge, host or none", "the group's mode", "",
			"bridge: an address of the allocation's own; host: the node's network; none: a loopback interface only",
			`network_mode = "none"`,
			func(o *Options) reader { return o.readNetworkMode }},
		{"hostname", "string", "the node's name", "", "Host name of the container", `hostname = "box"`,
			func(o *Options) reader { return o.readHostname }},
		{"extra_hosts", "list of name:address", "none", "", "Entries added to the node's /etc/hosts",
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

func rightOptions() []optionEntry {
	return []optionEntry{
		{"privileged", "true or false", "false", "allow_privileged = true",
			"All capabilities and devices, nothing masked", `privileged = true`,
			func(o *Options) reader { return into(&o.Privileged, values.Bool) }},
		{"cap_add", "list of capabilities", "none", "allow_caps",
			"Capabilities to add to the default ones; the node's setting lists those allowed, or \"all\"",
			`cap_add = ["net_raw"]`,
			func(o *Options) reader { return readCaps(&o.CapAdd) }},
		{"cap_drop", "list of capabilities, or all", "none", "", "Capabilities to remove from the default ones",
			`cap_drop = ["all"]`,
			func(o *Options) reader { return readCaps(&o.CapDrop) }},
		{"security_opt", "list of strings", "no-new-privileges, seccomp, AppArmor, parts of /proc masked",
			"allow_unconfined = true", "no-new-privileges=false; apparmor=PROFILE for a profile loaded on the node; " +
				"seccomp=unconfined, apparmor=unconfined and systempaths=unconfined need the setting",
			`security_opt = ["no-new-privileges=false"]`,
			func(o *Options) reader { return o.readSecurity }},
		{"group_add", "list of groups", "none", "", "Additional groups of the user: IDs, or names defined in the image",
			`group_add = ["5000"]`,
			func(o *Options) reader { return into(&o.GroupAdd, texts) }},
		{"pid_mode", "host", "private", "allow_privileged = true", "host: share the node's process IDs",
			`pid_mode = "host"`,
			func(o *Options) reader { return o.readMode(&o.PIDMode) }},
		{"ipc_mode", "host, private or none", "private", "allow_privileged = true",
			"host: share the node's shared memory, which needs the setting; none: no /dev/shm", `ipc_mode = "private"`,
			func(o *Options) reader { return o.readMode(&o.IPCMode, "none") }},
		{"uts_mode", "host", "private", "allow_privileged = true", "host: share the node's host name",
			`uts_mode = "host"`,
			func(o *Options) reader { return o.readMode(&o.UTSMode) }},
		{"cgroupns", "host or private", "private with cgroup v2, otherwise host", "allow_privileged = true",
			"private: the container's own cgroup is the root; host: share the node's, which needs the setting",
			`cgroupns = "private"`,
			func(o *Options) reader { return into(&o.CgroupNS, oneOf("", "host", "private")) }},
		{"userns_mode", "host", "host", "", "Accepted for compatibility; containers always use the node's user IDs",
			`userns_mode = "host"`,
			func(*Options) reader { var mode string; return into(&mode, oneOf("", "host")) }},
		{"sysctl", "map", "none", "", "Kernel parameters of the container's namespaces: kernel.shm*, kernel.msg*, " +
			"kernel.sem, fs.mqueue.*, and net.* outside the node's network",
			`sysctl = { "kernel.msgmax" = "16384" }`,
			func(o *Options) reader { return o.readSysctl }},
	}
}

func limitOptions() []optionEntry {
	const far = math.MaxInt32
	return []optionEntry{
		{"cpu_hard_limit", "true or false", "false", "",
			"Limit the task to its share of the CPU, even if the rest is idle", `cpu_hard_limit = true`,
			func(o *Options) reader { return into(&o.CPUHardLimit, values.Bool) }},
		{"cpu_cfs_period", "microseconds, 1000 to 1000000", "100000", "",
			"Period over which cpu_hard_limit is enforced", `cpu_cfs_period = 50000`,
			func(o *Options) reader { return into(&o.CPUPeriod, number(1000, 1_000_000)) }},
		{"memory_hard_limit", "MiB", "resources.memory_max, or resources.memory", "",
			"Hard memory limit; resources.memory is then what the scheduler reserves and the kernel tries to leave " +
				"to the task", `memory_hard_limit = 512`,
			func(o *Options) reader { return into(&o.MemoryHardMiB, number(0, 1<<30)) }},
		{"pids_limit", "number", "the node's, 4096", "", "Maximum number of processes and threads", `pids_limit = 200`,
			func(o *Options) reader { return into(&o.PidsLimit, number(0, far)) }},
		{"ulimit", "map of name to soft[:hard]", "nofile 65536:524288; otherwise containerd's", "",
			"Limits of each process: core, cpu, data, fsize, locks, memlock, msgqueue, nice, nofile, nproc, rss, " +
				"rtprio, rttime, sigpending, stack, as; -1 or unlimited", `ulimit { nofile = "2048:4096" }`,
			func(o *Options) reader { return o.readUlimit }},
		{"oom_score_adj", "0 to 1000", "200", "", "How likely the task is killed when the node runs out of memory",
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
		{"logging", "block: type", "output is kept", "",
			"none: discard the output. json-file, local and journald are accepted and change nothing: output stays " +
				"on the node, and the task's logs block limits how much is kept", `logging { type = "none" }`,
			func(o *Options) reader { return o.readLogging }},
	}
}

// refusedOption is a key that Docker drivers know and this one does not do.
type refusedOption struct {
	key      string
	harmless bool // ignoring it changes nothing that the user would miss
	why      string
}

// refusedOptions lists them. Ignoring one that is not harmless would give the user something else than asked for.
func refusedOptions() []refusedOption {
	const network = "groups share the node's network and have no addresses of their own yet"
	return []refusedOption{
		{"advertise_ipv6_address", false, network},
		{"network_aliases", false, network},
		{"ipv4_address", false, network},
		{"ipv6_address", false, network},
		{"mac_address", false, network},
		{"load", false, "name the archive as the image: image = \"file:///path/on/the/node.tar\""},
		{"cpuset_cpus", false, "reserve whole cores with resources { cores = N }; hand-picked cores would be shared " +
			"with other tasks"},
		{"storage_opt", false, "the writable layer counts towards the group's disk; set ephemeral_disk { size = N }"},
		{"volume_driver", false, "there are no volume plugins; for a persistent directory of the node use mount { " +
			"type = \"volume\" }"},
		{"runtime", false, "containers run with the node's runc; remove it"},
		{"isolation", false, "it is for Windows only"},
		{"windows_allow_insecure_container_admin", false, "it is for Windows only"},
		{"healthchecks", true, "health checks declared in the image are not run"},
		{"container_exists_attempts", true, "leftovers of earlier attempts are removed before a start"},
	}
}
