package config

import (
	"fmt"
	"maps"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/hcl/v2"

	"github.com/drover-io/drover/jobspecs/taskconfig"
)

// Containers holds the drivers.containerd settings that control what containers may do on this node and where images
// come from. The block plugin "docker" { config { … } } is an alias.
type Containers struct {
	AllowPrivileged bool
	AllowCaps       []string // nil means containerd.DefaultCaps
	AllowDevices    []string // path patterns; * matches part of a name
	AllowFiles      []string // paths that file:// artifacts and images may come from
	AllowUnconfined bool     // security_opt may disable seccomp and AppArmor
	HostVolumes     bool     // allow volumes and mounts with absolute host paths
	PidsLimit       int      // default process limit per task; 0 means 4096
	PullTimeout     time.Duration
	StallTimeout    time.Duration // how long a download may receive no data
	AuthFile        string        // credentials file in the format of docker login
	AuthHelper      string        // docker-credential-<AuthHelper>
	GCImages        bool
	GCImageDelay    time.Duration // how long to keep an unused image; 0 disables removal by age
	Registries      map[string]*registryConfig
}

func defaultContainers() Containers {
	return Containers{
		PullTimeout: 5 * time.Minute, StallTimeout: 2 * time.Minute, GCImages: true, GCImageDelay: 24 * time.Hour,
	}
}

// registryBlock is the path of the registry blocks. "*" stands for the registry's host.
const registryBlock = "drivers.containerd.registry.*"

// registry returns the settings of the registry whose block is being decoded, creating them if necessary.
func (c *Config) registry() *registryConfig {
	all := &c.Drivers.Containers.Registries
	if *all == nil {
		*all = map[string]*registryConfig{}
	}
	if (*all)[c.block] == nil {
		(*all)[c.block] = &registryConfig{}
	}
	return (*all)[c.block]
}

func containerKeys() []Key {
	const prefix = "drivers.containerd."
	containers := func(field func(c *Containers) any) func(*Config) any {
		return func(c *Config) any { return field(&c.Drivers.Containers) }
	}
	registry := func(field func(r *registryConfig) any) func(*Config) any {
		return func(c *Config) any { return field(c.registry()) }
	}
	return []Key{
		{prefix + "allow_privileged", "", "", "allow privileged containers and sharing of the node's namespaces",
			containers(func(c *Containers) any { return &c.AllowPrivileged })},
		{prefix + "allow_caps", "", "",
			"capabilities allowed in cap_add, or \"all\" (default: the capabilities that containers have by default)",
			containers(func(c *Containers) any { return &c.AllowCaps })},
		{prefix + "allow_devices", "", "", "devices that jobs may use, such as \"/dev/dri/*\"",
			containers(func(c *Containers) any { return &c.AllowDevices })},
		{prefix + "allow_files", "DROVER_ALLOW_FILES", "",
			"paths from which containers may load file:// images and artifacts (volumes.enabled allows all paths)",
			containers(func(c *Containers) any { return &c.AllowFiles })},
		{prefix + "allow_unconfined", "", "",
			"allow security_opt to disable seccomp, AppArmor and the masking of /proc",
			containers(func(c *Containers) any { return &c.AllowUnconfined })},
		{prefix + "volumes.enabled", "", "", "allow containers to mount host paths",
			containers(func(c *Containers) any { return &c.HostVolumes })},
		{prefix + "pids_limit", "", "", "default limit of processes and threads per task (default 4096)",
			containers(func(c *Containers) any { return &c.PidsLimit })},
		{prefix + "image_pull_timeout", "", "", "default time that an image pull may receive no data",
			containers(func(c *Containers) any { return &c.PullTimeout })},
		{prefix + "pull_activity_timeout", "", "", "time without data after which a download is retried",
			containers(func(c *Containers) any { return &c.StallTimeout })},
		{prefix + "auth.config", "", "",
			"registry credentials file in the format of docker login; credHelpers and credsStore are supported",
			containers(func(c *Containers) any { return &c.AuthFile })},
		{prefix + "auth.helper", "", "",
			"credential helper for registries without other credentials; NAME runs docker-credential-NAME",
			containers(func(c *Containers) any { return &c.AuthHelper })},
		{prefix + "gc.image", "", "", "remove unused images", containers(func(c *Containers) any {
			return &c.GCImages
		})},
		{prefix + "gc.image_delay", "", "", "how long to keep an unused image; 0 keeps it until disk space runs low",
			containers(func(c *Containers) any { return &c.GCImageDelay })},
		{registryBlock + ".mirrors", "", "", "mirror hosts or URLs to try before the registry",
			registry(func(r *registryConfig) any { return &r.Mirrors })},
		{registryBlock + ".override_path", "", "",
			"treat each mirror URL as the API root and do not append /v2",
			registry(func(r *registryConfig) any { return &r.OverridePath })},
		{registryBlock + ".plain_http", "", "", "connect to the registry without TLS",
			registry(func(r *registryConfig) any { return &r.PlainHTTP })},
		{registryBlock + ".username", "", "", "user name for the registry",
			registry(func(r *registryConfig) any { return &r.Username })},
		{registryBlock + ".password", "", "", "password for the registry",
			registry(func(r *registryConfig) any { return &r.Password })},
		{registryBlock + ".ca_file", "", "", "CA certificates to trust for the registry, in addition to the system's",
			registry(func(r *registryConfig) any { return &r.CAFile })},
		{registryBlock + ".skip_verify", "", "",
			"do not verify the registry's certificate; an attacker on the network could then replace images",
			registry(func(r *registryConfig) any { return &r.SkipVerify })},
	}
}

// nomadOnlyContainerKeys returns the keys of Nomad's docker plugin that Drover does not support.
func nomadOnlyContainerKeys() []nomadOnlyKey {
	const prefix = "drivers.containerd."
	return []nomadOnlyKey{
		{path: prefix + "endpoint",
			reason: "containers run on containerd; set address = \"/run/containerd/containerd.sock\" or remove the " +
				"key"},
		{path: prefix + "tls", reason: "containers run on containerd, which uses a Unix socket; remove the block"},
		{path: prefix + "logging", reason: "logs are stored on the node (see `drover logs`); remove the block"},
		{path: prefix + "disable_log_collection", reason: "set logging { type = \"none\" } in the task instead"},
		{path: prefix + "volumes.selinuxlabel",
			reason: "Drover does not set SELinux labels; label the files on the node"},
		{path: prefix + "allow_runtimes", ignored: true, reason: "containers run with runc"},
		{path: prefix + "nvidia_runtime", ignored: true, reason: "containers run with runc"},
		{path: prefix + "infra_image", ignored: true, reason: "group networks do not need a pause container"},
		{path: prefix + "infra_image_pull_timeout", ignored: true,
			reason: "group networks do not need a pause container"},
		{path: prefix + "extra_labels", ignored: true,
			reason: "containers are always labeled with their cluster, node, job, allocation and task"},
		{path: prefix + "gc.container", ignored: true, reason: "containers are removed when their task exits"},
		{path: prefix + "gc.dangling_containers", ignored: true,
			reason: "orphaned containers are found by their labels and removed once the servers confirm it"},
		{path: prefix + "container_exists_attempts", ignored: true,
			reason: "containers from earlier attempts are removed before a task starts"},
		{path: prefix + "windows_allow_insecure_container_admin", ignored: true, reason: "Windows is not supported"},
	}
}

// registry decodes a registry block. An empty block also defines the registry.
func (d *decoder) registry(block *hcl.Block) {
	d.cfg.block = block.Labels[0]
	d.cfg.registry()
	d.body(block.Body, registryBlock)
}

// plugin decodes plugin "docker" { config { … } }.
func (d *decoder) plugin(block *hcl.Block) {
	name := block.Labels[0]
	if name != "docker" && name != "containerd" {
		d.errorf(block.DefRange,
			"plugin %q is not supported: drivers are built in; configure containers with plugin \"docker\", or in "+
				"the drivers block, which also selects the drivers", name)
		return
	}
	content, diags := block.Body.Content(&hcl.BodySchema{Blocks: []hcl.BlockHeaderSchema{{Type: "config"}}})
	d.report(diags)
	if content == nil {
		return
	}
	for _, inner := range content.Blocks {
		d.body(inner.Body, "drivers.containerd")
	}
}

var (
	registryHost = regexp.MustCompile(`^[a-zA-Z0-9]([a-zA-Z0-9.-]*[a-zA-Z0-9])?(:[0-9]{1,5})?$|^\[[0-9a-fA-F:.]+\](:[0-9]{1,5})?$`)
	authHelper   = regexp.MustCompile(`^[a-zA-Z0-9][a-zA-Z0-9._-]*$`)
)

// containers validates the drivers.containerd block.
func (v *validator) containers() {
	const prefix = "drivers.containerd."
	c := v.c.Drivers.Containers
	for _, name := range c.AllowCaps {
		if !taskconfig.KnownCap(name) {
			v.fail(prefix+"allow_caps", "%q is not a capability; see capabilities(7)", name)
		}
	}
	for _, pattern := range c.AllowDevices {
		if _, err := path.Match(pattern, "/"); err != nil || !strings.HasPrefix(pattern, "/") {
			v.fail(prefix+"allow_devices", "must be absolute paths, optionally with * wildcards, not %q", pattern)
		}
	}
	for _, dir := range c.AllowFiles {
		if !path.IsAbs(dir) {
			v.fail(prefix+"allow_files", "must be absolute paths, not %q", dir)
		}
	}
	v.between(prefix+"pids_limit", c.PidsLimit, 0, 1<<22)
	v.atLeast(prefix+"image_pull_timeout", c.PullTimeout, time.Second)
	v.atLeast(prefix+"pull_activity_timeout", c.StallTimeout, time.Second)
	if c.GCImageDelay != 0 {
		v.atLeast(prefix+"gc.image_delay", c.GCImageDelay, time.Minute)
	}
	if c.AuthFile != "" && !filepath.IsAbs(c.AuthFile) {
		v.fail(prefix+"auth.config", "must be an absolute path, not %q", c.AuthFile)
	}
	if c.AuthHelper != "" && !authHelper.MatchString(c.AuthHelper) {
		v.fail(prefix+"auth.helper", "must be the NAME of a program docker-credential-NAME, not %q", c.AuthHelper)
	}
	for _, host := range slices.Sorted(maps.Keys(c.Registries)) {
		v.registry(host, *c.Registries[host])
	}
}

func (v *validator) registry(host string, r registryConfig) {
	keyPath := func(name string) string { return registryBlock + "." + name }
	if !registryHost.MatchString(host) {
		v.errs = append(v.errs,
			fmt.Errorf("drivers.containerd.registry %q: must be a host name with an optional port", host))
	}
	for _, m := range r.Mirrors {
		if _, err := taskconfig.ParseMirror(m); err != nil {
			v.fail(keyPath("mirrors"), "registry %s: %q: %v", host, m, err)
		}
	}
	if r.Password != "" && r.Username == "" {
		v.fail(keyPath("password"), "registry %s: a password requires a username", host)
	}
	if r.CAFile != "" && !filepath.IsAbs(r.CAFile) {
		v.fail(keyPath("ca_file"), "registry %s: must be an absolute path, not %q", host, r.CAFile)
	}
	if r.PlainHTTP && (r.CAFile != "" || r.SkipVerify) {
		v.fail(keyPath("plain_http"),
			"registry %s: ca_file and skip_verify have no effect without TLS; remove them", host)
	}
}
