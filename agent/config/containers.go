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

	"github.com/drover-io/drover/runtime/containerd"
)

// Containers is the rest of the block drivers.containerd: what containers may do on this node, and where images come
// from. A block plugin "docker" { config { … } } is the same.
type Containers struct {
	AllowPrivileged bool
	AllowCaps       []string // nil means containerd.DefaultCaps
	AllowDevices    []string // paths, with * for a part of a name
	AllowFiles      []string // paths that file:// artifacts and images may come from
	AllowUnconfined bool     // security_opt may turn off seccomp and AppArmor
	HostVolumes     bool     // volumes and mounts of absolute paths
	PidsLimit       int      // processes of a task that says nothing; 0 means 4096
	PullTimeout     time.Duration
	StallTimeout    time.Duration // of a download without a byte
	AuthFile        string        // credentials as docker login writes them
	AuthHelper      string        // docker-credential-<AuthHelper>
	GCImages        bool
	GCImageDelay    time.Duration // since an image was last used; 0 means that age removes none
	Registries      map[string]*containerd.Registry
}

func defaultContainers() Containers {
	return Containers{
		PullTimeout: 5 * time.Minute, StallTimeout: 2 * time.Minute, GCImages: true, GCImageDelay: 24 * time.Hour,
	}
}

// registryBlock is the path of the blocks that have a registry's name; "*" stands for it.
const registryBlock = "drivers.containerd.registry.*"

// registry is the one whose block is being read.
func (c *Config) registry() *containerd.Registry {
	all := &c.Drivers.Containers.Registries
	if *all == nil {
		*all = map[string]*containerd.Registry{}
	}
	if (*all)[c.block] == nil {
		(*all)[c.block] = &containerd.Registry{}
	}
	return (*all)[c.block]
}

func containerKeys() []Key {
	const at = "drivers.containerd."
	of := func(field func(c *Containers) any) func(*Config) any {
		return func(c *Config) any { return field(&c.Drivers.Containers) }
	}
	registry := func(field func(r *containerd.Registry) any) func(*Config) any {
		return func(c *Config) any { return field(c.registry()) }
	}
	return []Key{
		{at + "allow_privileged", "", "", "allow privileged containers and the node's namespaces",
			of(func(c *Containers) any { return &c.AllowPrivileged })},
		{at + "allow_caps", "", "",
			"capabilities allowed in cap_add, or \"all\" (default: those that containers have anyway)",
			of(func(c *Containers) any { return &c.AllowCaps })},
		{at + "allow_devices", "", "", "devices that jobs may use, such as \"/dev/dri/*\"",
			of(func(c *Containers) any { return &c.AllowDevices })},
		{at + "allow_files", "DROVER_ALLOW_FILES", "",
			"paths that file:// images and artifacts of containers may come from (all with volumes.enabled)",
			of(func(c *Containers) any { return &c.AllowFiles })},
		{at + "allow_unconfined", "", "", "let security_opt turn off seccomp, AppArmor and the masks of /proc",
			of(func(c *Containers) any { return &c.AllowUnconfined })},
		{at + "volumes.enabled", "", "", "allow mounts of the node's paths",
			of(func(c *Containers) any { return &c.HostVolumes })},
		{at + "pids_limit", "", "", "default limit of processes and threads per task (default 4096)",
			of(func(c *Containers) any { return &c.PidsLimit })},
		{at + "image_pull_timeout", "", "", "default time limit for an image download",
			of(func(c *Containers) any { return &c.PullTimeout })},
		{at + "pull_activity_timeout", "", "", "time without data after which a download is retried",
			of(func(c *Containers) any { return &c.StallTimeout })},
		{at + "auth.config", "", "",
			"file with registry credentials, as written by docker login, with credHelpers and credsStore",
			of(func(c *Containers) any { return &c.AuthFile })},
		{at + "auth.helper", "", "", "use the program docker-credential-NAME for registries without other credentials",
			of(func(c *Containers) any { return &c.AuthHelper })},
		{at + "gc.image", "", "", "remove unused images", of(func(c *Containers) any { return &c.GCImages })},
		{at + "gc.image_delay", "", "", "how long to keep an unused image; 0 keeps it until disk space runs low",
			of(func(c *Containers) any { return &c.GCImageDelay })},
		{registryBlock + ".mirrors", "", "", "hosts or URLs to try before the registry NAME",
			registry(func(r *containerd.Registry) any { return &r.Mirrors })},
		{registryBlock + ".override_path", "", "",
			"the mirrors' URLs are the roots of their APIs: add no /v2 to them",
			registry(func(r *containerd.Registry) any { return &r.OverridePath })},
		{registryBlock + ".plain_http", "", "", "use it without TLS",
			registry(func(r *containerd.Registry) any { return &r.PlainHTTP })},
		{registryBlock + ".username", "", "", "user name for it",
			registry(func(r *containerd.Registry) any { return &r.Username })},
		{registryBlock + ".password", "", "", "password for it",
			registry(func(r *containerd.Registry) any { return &r.Password })},
		{registryBlock + ".ca_file", "", "", "certificate authorities for it, besides the system's",
			registry(func(r *containerd.Registry) any { return &r.CAFile })},
		{registryBlock + ".skip_verify", "", "",
			"accept any certificate: whoever controls the network can replace images",
			registry(func(r *containerd.Registry) any { return &r.SkipVerify })},
	}
}

// foreignContainerKeys are those of Nomad's docker plugin that mean nothing here.
func foreignContainerKeys() []foreignKey {
	const at = "drivers.containerd."
	return []foreignKey{
		{path: at + "endpoint",
			why: "containerd runs the containers: address = \"/run/containerd/containerd.sock\", or leave it out"},
		{path: at + "tls", why: "containerd runs the containers and is reached by a Unix socket; remove the block"},
		{path: at + "logging", why: "output is kept on the node (`drover logs`); remove the block"},
		{path: at + "disable_log_collection", why: "set it in the task: logging { type = \"none\" }"},
		{path: at + "volumes.selinuxlabel", why: "SELinux labels are not set; label the files on the node"},
		{path: at + "allow_runtimes", harmless: true, why: "containers run with runc"},
		{path: at + "nvidia_runtime", harmless: true, why: "containers run with runc"},
		{path: at + "infra_image", harmless: true, why: "a group needs no container to hold its network"},
		{path: at + "infra_image_pull_timeout", harmless: true, why: "a group needs no container to hold its network"},
		{path: at + "extra_labels", harmless: true,
			why: "containers always carry cluster, node, job, allocation and task"},
		{path: at + "gc.container", harmless: true, why: "containers are removed when their task has ended"},
		{path: at + "gc.dangling_containers", harmless: true,
			why: "unknown containers are found by their labels and removed when the servers say so"},
		{path: at + "container_exists_attempts", harmless: true,
			why: "leftovers of an earlier attempt are removed before a start"},
		{path: at + "windows_allow_insecure_container_admin", harmless: true, why: "this is not Windows"},
	}
}

// registry decodes the block of one registry. An empty one is one, too.
func (d *decoder) registry(block *hcl.Block) {
	d.cfg.block = block.Labels[0]
	d.cfg.registry()
	d.body(block.Body, registryBlock)
}

// plugin decodes plugin "docker" { config { … } }.
func (d *decoder) plugin(block *hcl.Block) {
	name := block.Labels[0]
	if name != "docker" && name != "containerd" {
		d.problem(block.DefRange,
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

// Policy says what containers may do here.
func (c Containers) Policy() containerd.Policy {
	return containerd.Policy{
		Privileged: c.AllowPrivileged, Caps: c.AllowCaps, Devices: c.AllowDevices, Unconfined: c.AllowUnconfined,
		HostPaths: c.HostVolumes,
	}
}

// Pulls says how images are fetched. plainHTTP are the registries spoken to without TLS, beside those of c.
func (c Containers) Pulls(plainHTTP []string) containerd.PullConfig {
	p := containerd.PullConfig{
		Timeout: c.PullTimeout, StallTimeout: c.StallTimeout, PlainHTTP: plainHTTP, DockerConfig: c.AuthFile,
		Helper:     c.AuthHelper,
		Registries: map[string]containerd.Registry{},
	}
	for host, r := range c.Registries {
		p.Registries[containerd.CanonicalRegistry(host)] = *r
	}
	return p
}

var (
	registryHost = regexp.MustCompile(`^[a-zA-Z0-9]([a-zA-Z0-9.-]*[a-zA-Z0-9])?(:[0-9]{1,5})?$|^\[[0-9a-fA-F:.]+\](:[0-9]{1,5})?$`)
	authHelper   = regexp.MustCompile(`^[a-zA-Z0-9][a-zA-Z0-9._-]*$`)
)

// containers checks the block.
func (k *checker) containers() {
	const at = "drivers.containerd."
	c := k.c.Drivers.Containers
	for _, name := range c.AllowCaps {
		if !containerd.KnownCap(name) {
			k.fail(at+"allow_caps", "%q is not a capability; see capabilities(7)", name)
		}
	}
	for _, pattern := range c.AllowDevices {
		if _, err := path.Match(pattern, "/"); err != nil || !strings.HasPrefix(pattern, "/") {
			k.fail(at+"allow_devices", "want absolute paths, with * for a part of a name, not %q", pattern)
		}
	}
	for _, dir := range c.AllowFiles {
		if !path.IsAbs(dir) {
			k.fail(at+"allow_files", "want absolute paths, not %q", dir)
		}
	}
	k.between(at+"pids_limit", c.PidsLimit, 0, 1<<22)
	k.atLeast(at+"image_pull_timeout", c.PullTimeout, time.Second)
	k.atLeast(at+"pull_activity_timeout", c.StallTimeout, time.Second)
	if c.GCImageDelay != 0 {
		k.atLeast(at+"gc.image_delay", c.GCImageDelay, time.Minute)
	}
	if c.AuthFile != "" && !filepath.IsAbs(c.AuthFile) {
		k.fail(at+"auth.config", "want an absolute path, not %q", c.AuthFile)
	}
	if c.AuthHelper != "" && !authHelper.MatchString(c.AuthHelper) {
		k.fail(at+"auth.helper", "want the NAME of a program docker-credential-NAME, not %q", c.AuthHelper)
	}
	for _, host := range slices.Sorted(maps.Keys(c.Registries)) {
		k.registry(host, *c.Registries[host])
	}
}

func (k *checker) registry(host string, r containerd.Registry) {
	at := func(name string) string { return registryBlock + "." + name }
	if !registryHost.MatchString(host) {
		k.errs = append(k.errs,
			fmt.Errorf("drivers.containerd.registry %q: want a host, with a port where it needs one", host))
	}
	for _, m := range r.Mirrors {
		if _, err := containerd.ParseMirror(m); err != nil {
			k.fail(at("mirrors"), "of registry %s: %q: %v", host, m, err)
		}
	}
	if r.Password != "" && r.Username == "" {
		k.fail(at("password"), "of registry %s: there is no username", host)
	}
	if r.CAFile != "" && !filepath.IsAbs(r.CAFile) {
		k.fail(at("ca_file"), "of registry %s: want an absolute path, not %q", host, r.CAFile)
	}
	if r.PlainHTTP && (r.CAFile != "" || r.SkipVerify) {
		k.fail(at("plain_http"),
			"of registry %s: without TLS there is no certificate to check: remove ca_file and skip_verify", host)
	}
}
