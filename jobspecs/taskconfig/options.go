package taskconfig

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/distribution/reference"

	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state/sources"
)

// Options is the decoded config block of a task.
type Options struct {
	ImageUser  ImageUser      // the tenant on whose behalf the image is used
	LocalFiles *sources.Local // the host paths from which an image file may be read

	Image       string
	Command     string
	Args        []string
	Entrypoint  []string // overrides the image's if HasEntrypoint is set
	WorkDir     string
	Hostname    string
	Domainname  string
	Labels      map[string]string
	Timezone    bool // mount the node's time zone
	Ports       []string
	NetworkMode string // "host", "none", "bridge", or "" for the group's mode

	ForcePull     bool
	PullTimeout   time.Duration // 0 means the node's default
	Auth          Credentials
	AuthSoftFail  bool
	SkipTLSVerify bool // tls_verify = false was set, which only the node can allow

	Volumes  []MountOption // from volumes
	Mounts   []MountOption // from mount and mounts
	Devices  []deviceOption
	ShmSize  int64 // bytes; 0 means 64 MiB
	ReadOnly bool  // read-only root file system

	NoTaskDirs     bool // /alloc, /local and /secrets are not mounted
	DockerDefaults bool
	Healthcheck    Healthcheck

	ExtraHosts []hostEntry
	DNS        DNSOption

	Privileged  bool
	CapAdd      []string // "CAP_NET_RAW", or "ALL"
	CapDrop     []string
	Security    securityOption
	GroupAdd    []string
	PIDMode     string // "" or "host"
	IPCMode     string // "", "host" or "none"
	UTSMode     string // "" or "host"
	CgroupNS    string // "", "host" or "private"
	Sysctl      map[string]string
	Ulimit      []ulimitOption
	OOMScoreAdj int // valid if HasOOMScore is set

	PidsLimit     int64
	CPUHardLimit  bool
	CPUQuota      int64 // microseconds per period; 0 means no limit
	CPUPeriod     int64 // microseconds; 0 means 100 ms
	MemoryHardMiB int64 // 0 means that resources.memory is the hard limit, and -1 that there is none

	TTY         bool
	Interactive bool
	Init        bool
	NoLogs      bool
	Logging     string // a log driver that is ignored; the output is stored as usual

	HasEntrypoint bool
	HasOOMScore   bool
}

// Credentials authenticate to a registry.
type Credentials struct {
	Username string
	Password string
	Server   string // their registry; "" means the image's
}

// Empty reports whether neither a user name nor a password is set.
func (c Credentials) Empty() bool { return c.Username == "" && c.Password == "" }

// DefaultPullTimeout is how long an image pull may receive no data if neither the job nor the node sets a timeout.
const DefaultPullTimeout = 5 * time.Minute

// CheckConfig validates a config block without access to a node. Values with an expression such as ${meta.size} pass if
// they could be valid once it is resolved. ports holds the group's port labels, and ownNetwork reports whether the task
// runs in its allocation's own network namespace, to which all of those ports are forwarded.
func CheckConfig(config map[string]any, ports []string, ownNetwork bool) (problems, warnings []Problem) {
	o, problems, warnings := readOptions(config)
	problems = slices.DeleteFunc(problems, func(p Problem) bool { return mayBeValid(p.Option(), config[p.Option()]) })
	for _, label := range o.Ports {
		switch {
		case slices.Contains(ports, label) || HasExpression(label):
		case ownNetwork:
			warnings = append(warnings, Problem{Key: "ports", Text: unknownPortMessage(label, ports)})
		default:
			problems = append(problems, Problem{Key: "ports", Text: unknownPortMessage(label, ports)})
		}
	}
	return append(problems, o.CheckNetwork(ownNetwork)...), warnings
}

func unknownPortMessage(label string, ports []string) string {
	if near := wording.Nearest(label, ports); near != "" {
		return fmt.Sprintf("the group's network has no port %q; did you mean %q?", label, near)
	}
	return fmt.Sprintf("the group's network has no port %q; add network { port %q {} } to the group", label, label)
}

// mayBeValid reports whether a key that is invalid as written could be valid once a node resolves its expressions.
func mayBeValid(key string, v any) bool {
	return validWithSample(v, func(v any) bool {
		_, problems, _ := readOptions(map[string]any{key: v})
		return !slices.ContainsFunc(problems, func(p Problem) bool { return p.Option() == key })
	})
}

// validWithSample reports whether v has expressions and is valid with one of several sample values in their place.
func validWithSample(v any, valid func(any) bool) bool {
	return HasExpression(v) && slices.ContainsFunc([]string{"1", "1s", "a", "/a", "/a:/b", "true", "host", "127.0.0.1"},
		func(value string) bool { return valid(substitute(v, value)) })
}

var expression = regexp.MustCompile(`\$\{[^}]*\}`)

// substitute returns v with every expression replaced by value.
func substitute(v any, value string) any {
	switch v := v.(type) {
	case string:
		return expression.ReplaceAllLiteralString(v, value)
	case []any:
		all := make([]any, len(v))
		for i, e := range v {
			all[i] = substitute(e, value)
		}
		return all
	case map[string]any:
		all := make(map[string]any, len(v))
		for k, e := range v {
			all[k] = substitute(e, value)
		}
		return all
	}
	return v
}

// HasExpression reports whether v contains an expression, which only a node can resolve.
func HasExpression(v any) bool {
	switch v := v.(type) {
	case string:
		return strings.Contains(v, "${")
	case []any:
		return slices.ContainsFunc(v, HasExpression)
	case map[string]any:
		return slices.ContainsFunc(slices.Collect(maps.Values(v)), HasExpression)
	}
	return false
}

// Decode decodes a config block when a task starts. The error lists all problems and is not retryable.
func Decode(config map[string]any) (Options, error) {
	o, problems, _ := readOptions(config)
	if len(problems) == 0 {
		return o, nil
	}
	errs := make([]error, len(problems))
	for i, p := range problems {
		errs[i] = p
	}
	return Options{}, fmt.Errorf("%w: %w", ErrNotRetryable, errors.Join(errs...))
}

// readOptions decodes a config block with the option table.
func readOptions(config map[string]any) (o Options, problems, warnings []Problem) {
	table := optionTable()
	for _, key := range slices.Sorted(maps.Keys(config)) {
		if len(problems) > len(table) { // each unknown key costs a search for a similar one
			break
		}
		i := slices.IndexFunc(table, func(e optionEntry) bool { return e.key == key })
		if i < 0 {
			p, w := unknownKey(key, config[key], table)
			problems = append(problems, p...)
			warnings = append(warnings, w...)
			continue
		}
		zeroIsUnset := slices.Contains([]string{"image_pull_timeout", "shm_size", "cpu_cfs_period"}, key)
		if config[key] == nil || zeroIsUnset && isZeroValue(config[key]) {
			continue
		}
		if err := table[i].read(&o)(config[key]); err != nil {
			problems = append(problems, problemsOf(key, err)...)
		}
	}
	// Omit conflicts on keys that already have a problem.
	conflicts := slices.DeleteFunc(o.conflicts(config), func(p Problem) bool {
		return slices.ContainsFunc(problems, func(known Problem) bool { return known.Option() == p.Key })
	})
	return o, append(problems, conflicts...), append(warnings, o.warnings()...)
}

// unknownKey returns the problem or warning for a key that is not in the option table.
func unknownKey(key string, v any, table []optionEntry) (problems, warnings []Problem) {
	for _, r := range unsupportedOptions() {
		switch {
		case r.key != key:
			continue
		case isZeroValue(v): // a zero value, as in advertise_ipv6_address = false, requests the default
			return nil, nil
		case r.harmless:
			return nil, []Problem{{Key: key, Text: "ignored: " + r.reason}}
		}
		return []Problem{{Key: key, Text: "not supported: " + r.reason}}, nil
	}
	var known, all []string
	for _, e := range table {
		known = append(known, e.key)
	}
	all = append(all, known...)
	for _, r := range unsupportedOptions() {
		all = append(all, r.key)
	}
	if near := wording.Nearest(key, all); near != "" {
		return []Problem{{Key: key, Text: fmt.Sprintf("unknown key; did you mean %q?", near)}}, nil
	}
	return []Problem{{Key: key, Text: "unknown key; valid keys are " + strings.Join(known, ", ")}}, nil
}

func isZeroValue(v any) bool {
	switch v := v.(type) {
	case nil:
		return true
	case bool:
		return !v
	case string:
		return v == "" || v == "false"
	case float64:
		return v == 0
	case []any:
		return len(v) == 0
	case map[string]any:
		return len(v) == 0
	}
	return false
}

// CheckNetwork rejects sysctls that would change the node's network. ownNetwork reports whether the task runs in its
// allocation's own network namespace.
func (o *Options) CheckNetwork(ownNetwork bool) (problems []Problem) {
	ownNetwork = ownNetwork && o.NetworkMode != "host"
	for _, name := range slices.Sorted(maps.Keys(o.Sysctl)) {
		if strings.HasPrefix(name, "net.") && !ownNetwork && o.NetworkMode != "none" {
			problems = append(problems, Problem{Key: "sysctl", Text: name + " would change the node's network, which " +
				"the group shares; add network { mode = \"bridge\" } to the group"})
		}
	}
	return problems
}

// conflicts returns the problems that involve several keys.
func (o *Options) conflicts(config map[string]any) []Problem {
	var list []Problem
	add := func(key, format string, args ...any) {
		list = append(list, Problem{Key: key, Text: fmt.Sprintf(format, args...)})
	}
	if err := checkImage(o.Image, config["image"] == nil); err != nil {
		add("image", "%v", err)
	}
	if o.UTSMode == "host" && o.Hostname != "" {
		add("hostname", "uts_mode = \"host\" would rename the node; remove one of the two")
	}
	seen := map[string]string{}
	for _, m := range o.AllMounts() {
		if other := seen[m.Target]; other != "" {
			add(m.Key, "%s and %s are both mounted at %s", other, m.name(), m.Target)
		}
		seen[m.Target] = m.name()
	}
	return list
}

// warnings returns warnings for settings that are valid but may not do what the user expects.
func (o *Options) warnings() []Problem {
	var list []Problem
	add := func(key, format string, args ...any) {
		list = append(list, Problem{Key: key, Text: fmt.Sprintf(format, args...)})
	}
	if o.Auth.Server != "" {
		named, err := reference.ParseDockerRef(o.Image)
		if err == nil && !SameRegistry(o.Auth.Server, reference.Domain(named)) {
			add("auth", "server_address is %q, but the image's registry is %q; the credentials are sent to the "+
				"image's registry",
				o.Auth.Server, reference.Domain(named))
		}
	}
	if slices.ContainsFunc(o.Mounts, func(m MountOption) bool { return m.Labels }) {
		add("mount", "volume_options: labels are ignored: volumes do not support labels")
	}
	if o.IPCMode == "host" && o.ShmSize != 0 {
		add("shm_size", "ignored: ipc_mode = \"host\" uses the node's /dev/shm")
	}
	if o.CPUPeriod != 0 && !o.CPUHardLimit && o.CPUQuota == 0 {
		add("cpu_cfs_period", "has no effect without cpu_hard_limit = true")
	}
	for _, m := range o.Volumes {
		if m.Ignored != "" {
			add("volumes", "%s: these options are ignored:%s", m.Target, m.Ignored)
		}
	}
	if o.SkipTLSVerify {
		add("auth", "tls_verify = false is ignored: certificate verification is configured on the node: drivers { "+
			"containerd { registry \"HOST\" { skip_verify = true } } }")
	}
	if o.Logging != "" {
		add("logging", "type %q is ignored: the output is stored on the node (see `drover logs`); limit it with the "+
			"task's logs { max_files = 10 max_file_size = 10 }", o.Logging)
	}
	if o.Interactive && !o.TTY {
		add("interactive",
			"standard input stays open but nothing writes to it; use `drover alloc exec` to interact with the task")
	}
	return list
}

// imageText decodes and normalizes an image name.
func imageText(v any) (string, error) {
	s, err := text(v)
	return NormalizeImage(s), err
}

// NormalizeImage handles the prefixes that Nomad's drivers and Podman accept. It removes https:// and docker://, and
// replaces an archive type with file://.
func NormalizeImage(name string) string {
	for _, scheme := range []string{"https://", "docker://"} {
		if rest, ok := strings.CutPrefix(name, scheme); ok {
			return rest
		}
	}
	for _, archive := range []string{"docker-archive:", "oci-archive:"} {
		if path, ok := strings.CutPrefix(name, archive); ok {
			return "file://" + path
		}
	}
	return name
}

// checkImage validates an image name.
func checkImage(name string, missing bool) error {
	switch path, isFile := strings.CutPrefix(name, "file://"); {
	case missing:
		return errors.New("missing; specify an image name, or an image archive as file:///path.tar")
	case name == "":
		return errors.New("must not be empty")
	case isFile && !strings.HasPrefix(path, "/") && !HasExpression(path):
		return fmt.Errorf("invalid image name %s: the path must be absolute", name)
	case isFile:
		return nil
	case strings.HasPrefix(name, "http://"):
		return fmt.Errorf("invalid image name %s: remove http://; registries without TLS are configured on the node: "+
			"drivers { containerd { registry \"HOST\" { plain_http = true } } }", name)
	}
	if _, err := reference.ParseDockerRef(name); err != nil {
		return fmt.Errorf("invalid image name %q: %w", name, err)
	}
	return nil
}

// ExceedsDefaultProfile reports whether the container was granted something that the default AppArmor profile would
// deny: mounting, or access to the node's processes.
func (o Options) ExceedsDefaultProfile() bool {
	return o.Privileged || o.PIDMode == "host" || slices.Contains(o.CapAdd, "CAP_SYS_ADMIN") ||
		slices.Contains(o.CapAdd, "ALL")
}

// BindExistingVolumes returns o with each named volume that exists as a path in the task directory turned into a bind
// mount. Such a path was created by a template, or by a Drover version that treated volumes = ["data:/var/lib"] as a
// directory of the allocation.
func (o Options) BindExistingVolumes(taskDir string) Options {
	o.Volumes = slices.Clone(o.Volumes)
	for i, m := range o.Volumes {
		if _, err := os.Lstat(filepath.Join(taskDir, m.Source)); m.Type == MountVolume && err == nil {
			o.Volumes[i].Type = MountBind
		}
	}
	return o
}
