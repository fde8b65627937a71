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

	"github.com/drover-io/drover/internal/nearest"
	"github.com/drover-io/drover/runtime"
)

// Options is a task's config block.
type Options struct {
	ImageUser  runtime.ImageUser   // of the image
	LocalFiles *runtime.LocalFiles // that the image may come from

	Image       string
	Command     string
	Args        []string
	Entrypoint  []string // overrides the image's when HasEntrypoint
	WorkDir     string
	Hostname    string
	Labels      map[string]string
	Ports       []string
	NetworkMode string // "host", "none", "bridge", or "" for what the group has

	ForcePull    bool
	PullTimeout  time.Duration // 0 means the node's
	Auth         Credentials
	AuthSoftFail bool
	AnyCert      bool // asked for with tls_verify = false; only the node may allow it

	Volumes  []MountOption // of volumes
	Mounts   []MountOption // of mount and mounts
	Devices  []deviceOption
	ShmSize  int64 // bytes; 0 means 64 MiB
	ReadOnly bool  // the image's files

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
	OOMScoreAdj int // when HasOOMScore

	PidsLimit     int64
	CPUHardLimit  bool
	CPUPeriod     int64 // microseconds; 0 means 100 ms
	MemoryHardMiB int64 // 0 means that memory is the hard limit

	TTY         bool
	Interactive bool
	Init        bool
	NoLogs      bool
	Logging     string // type of a log driver that is not ours; the output is kept as ever

	HasEntrypoint bool
	HasOOMScore   bool
}

// Credentials log in to a registry.
type Credentials struct {
	Username string
	Password string
	Server   string // the registry that they are for; "" means the image's
}

func (c Credentials) Empty() bool { return c.Username == "" && c.Password == "" }

const DefaultPullTimeout = 5 * time.Minute

// Problem is one thing to say about a config block.
type Problem = runtime.ConfigProblem

// CheckConfig says what is wrong with a config block and what to know about it, without looking at a machine. What
// holds an expression such as ${meta.size} is only known on a node and passes. ports are the labels of the group's
// ports, and own says whether the task runs in a network of its allocation's own, where all of them lead.
func CheckConfig(config map[string]any, ports []string, own bool) (problems, warnings []Problem) {
	o, problems, warnings := readOptions(config)
	problems = slices.DeleteFunc(problems, func(p Problem) bool { return mayBeFine(p.Option(), config[p.Option()]) })
	for _, label := range o.Ports {
		switch {
		case slices.Contains(ports, label) || HasExpression(label):
		case own:
			warnings = append(warnings, Problem{Key: "ports", Text: noPort(label, ports)})
		default:
			problems = append(problems, Problem{Key: "ports", Text: noPort(label, ports)})
		}
	}
	return append(problems, o.CheckNetwork(own)...), warnings
}

func noPort(label string, ports []string) string {
	if near := nearest.Name(label, ports); near != "" {
		return fmt.Sprintf("the group's network has no port %q; did you mean %q?", label, near)
	}
	return fmt.Sprintf("the group's network has no port %q; add network { port %q {} } to the group", label, label)
}

// mayBeFine reports whether a key that is refused as it is written may be accepted on a node, with something else in
// place of its expressions.
func mayBeFine(key string, v any) bool {
	return someValue(v, func(v any) bool {
		_, problems, _ := readOptions(map[string]any{key: v})
		return !slices.ContainsFunc(problems, func(p Problem) bool { return p.Option() == key })
	})
}

// someValue reports whether v has expressions, and is fine with one of several values in their place.
func someValue(v any, fine func(any) bool) bool {
	return HasExpression(v) && slices.ContainsFunc([]string{"1", "1s", "a", "/a", "/a:/b", "true", "host", "127.0.0.1"},
		func(value string) bool { return fine(filledIn(v, value)) })
}

var expression = regexp.MustCompile(`\$\{[^}]*\}`)

// filledIn is v with a value in place of each expression.
func filledIn(v any, value string) any {
	switch v := v.(type) {
	case string:
		return expression.ReplaceAllLiteralString(v, value)
	case []any:
		all := make([]any, len(v))
		for i, e := range v {
			all[i] = filledIn(e, value)
		}
		return all
	case map[string]any:
		all := make(map[string]any, len(v))
		for k, e := range v {
			all[k] = filledIn(e, value)
		}
		return all
	}
	return v
}

// HasExpression reports whether a value holds something that only a node can resolve.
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

// Decode reads a config block for a start. Everything wrong with it is said at once; nothing of it can be mended
// by trying again.
func Decode(config map[string]any) (Options, error) {
	o, problems, _ := readOptions(config)
	if len(problems) == 0 {
		return o, nil
	}
	errs := make([]error, len(problems))
	for i, p := range problems {
		errs[i] = p
	}
	return Options{}, fmt.Errorf("%w: %w", runtime.ErrNotRetryable, errors.Join(errs...))
}

// readOptions reads a config block by the table of options.
func readOptions(config map[string]any) (o Options, problems, warnings []Problem) {
	table := optionTable()
	for _, key := range sortedKeys(config) {
		i := slices.IndexFunc(table, func(e optionEntry) bool { return e.key == key })
		if i < 0 {
			p, w := unknownKey(key, config[key], table)
			problems = append(problems, p...)
			warnings = append(warnings, w...)
			continue
		}
		if err := table[i].read(&o)(config[key]); err != nil {
			problems = append(problems, problemsOf(key, err)...)
		}
	}
	// what follows from a problem says nothing new
	more := slices.DeleteFunc(o.contradictions(config), func(p Problem) bool {
		return slices.ContainsFunc(problems, func(known Problem) bool { return known.Option() == p.Key })
	})
	return o, append(problems, more...), append(warnings, o.warnings()...)
}

// unknownKey says what becomes of a key that the table does not have.
func unknownKey(key string, v any, table []optionEntry) (problems, warnings []Problem) {
	for _, r := range refusedOptions() {
		switch {
		case r.key != key:
			continue
		case isNothing(v): // "advertise_ipv6_address = false" asks for what happens anyway
			return nil, nil
		case r.harmless:
			return nil, []Problem{{Key: key, Text: "ignored: " + r.why}}
		}
		return []Problem{{Key: key, Text: "not supported: " + r.why}}, nil
	}
	var known, all []string
	for _, e := range table {
		known = append(known, e.key)
	}
	all = append(all, known...)
	for _, r := range refusedOptions() {
		all = append(all, r.key)
	}
	if near := nearest.Name(key, all); near != "" {
		return []Problem{{Key: key, Text: fmt.Sprintf("unknown key; did you mean %q?", near)}}, nil
	}
	return []Problem{{Key: key, Text: "unknown key; known are " + strings.Join(known, ", ")}}, nil
}

func isNothing(v any) bool {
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

// CheckNetwork refuses what would change the node's network. own says that the task does not run in there.
func (o *Options) CheckNetwork(own bool) (problems []Problem) {
	for _, name := range sortedKeys(o.Sysctl) {
		if strings.HasPrefix(name, "net.") && !own && o.NetworkMode != "none" {
			problems = append(problems, Problem{Key: "sysctl", Text: name + " would change the network of the node, " +
				"which the group shares: give the group network { mode = \"bridge\" }"})
		}
	}
	return problems
}

// contradictions are what single keys cannot see.
func (o *Options) contradictions(config map[string]any) []Problem {
	var list []Problem
	say := func(key, format string, args ...any) {
		list = append(list, Problem{Key: key, Text: fmt.Sprintf(format, args...)})
	}
	if err := checkImage(o.Image, config["image"] == nil); err != nil {
		say("image", "%v", err)
	}
	if o.UTSMode == "host" && o.Hostname != "" {
		say("hostname", "uts_mode = \"host\" would rename the node; remove one of the two")
	}
	if o.IPCMode == "host" && o.ShmSize != 0 {
		say("shm_size", "ipc_mode = \"host\" uses the node's /dev/shm; remove one of the two")
	}
	if o.CPUPeriod != 0 && !o.CPUHardLimit {
		say("cpu_cfs_period", "has no effect without cpu_hard_limit = true")
	}
	seen := map[string]string{}
	for _, m := range o.AllMounts() {
		if other := seen[m.Target]; other != "" {
			say(m.Key, "%s and %s are both mounted at %s", other, m.name(), m.Target)
		}
		seen[m.Target] = m.name()
	}
	return list
}

// warnings are what is surprising without being wrong.
func (o *Options) warnings() []Problem {
	var list []Problem
	say := func(key, format string, args ...any) {
		list = append(list, Problem{Key: key, Text: fmt.Sprintf(format, args...)})
	}
	if named, err := reference.ParseDockerRef(o.Image); err == nil && o.Auth.Server != "" {
		if registry := reference.Domain(named); !SameRegistry(o.Auth.Server, registry) {
			say("auth", "server_address is %q, but the image's registry is %q; the login is sent to the latter",
				o.Auth.Server, registry)
		}
	}
	if slices.ContainsFunc(o.Mounts, func(m MountOption) bool { return m.Labels }) {
		say("mount", "volume_options: labels are ignored: volumes have none")
	}
	if o.AnyCert {
		say("auth", "tls_verify = false is ignored: whether a registry's certificate is checked is a setting of the "+
			"node: drivers { containerd { registry \"HOST\" { skip_verify = true } } }")
	}
	if o.Logging != "" {
		say("logging", "type %q is ignored: the output is kept on the node (see `drover logs`); limit it with the "+
			"task's logs { max_files = 10 max_file_size = 10 }", o.Logging)
	}
	if o.Interactive && !o.TTY {
		say("interactive", "standard input stays open but nothing writes to it; use `drover alloc exec` to talk to "+
			"the task")
	}
	return list
}

// imageText takes the name of an image, also as Nomad's drivers and podman do: with https:// or docker:// before it, or
// an archive's type.
func imageText(v any) (string, error) {
	s, err := text(v)
	return NormalizeImage(s), err
}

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

// checkImage says what is wrong with the name of an image.
func checkImage(name string, missing bool) error {
	switch path, isFile := strings.CutPrefix(name, "file://"); {
	case missing:
		return errors.New("missing; name an image, or an archive of one as file:///path.tar")
	case name == "":
		return errors.New("must not be empty")
	case isFile && !strings.HasPrefix(path, "/") && !HasExpression(path):
		return fmt.Errorf("read image name %s: the path must be absolute", name)
	case isFile:
		return nil
	case strings.HasPrefix(name, "http://"):
		return fmt.Errorf("read image name %s: remove http://; which registries have no TLS is a setting of the node: "+
			"drivers { containerd { registry \"HOST\" { plain_http = true } } }", name)
	}
	if _, err := reference.ParseDockerRef(name); err != nil {
		return fmt.Errorf("read image name %q: %w", name, err)
	}
	return nil
}

// ExceedsDefaultProfile reports whether the node has granted the container something that the default profile would
// take away again: mounts, or access to the node's processes.
func (o Options) ExceedsDefaultProfile() bool {
	return o.Privileged || o.PIDMode == "host" || slices.Contains(o.CapAdd, "CAP_SYS_ADMIN") ||
		slices.Contains(o.CapAdd, "ALL")
}

// BindExistingVolumes are the options of a task in whose directory some named volumes are: made by a template, or by a
// version of Drover to which volumes = ["data:/var/lib"] was a directory of the allocation. Those stay what they are.
func (o Options) BindExistingVolumes(taskDir string) Options {
	o.Volumes = slices.Clone(o.Volumes)
	for i, m := range o.Volumes {
		if _, err := os.Lstat(filepath.Join(taskDir, m.Source)); m.Type == MountVolume && err == nil {
			o.Volumes[i].Type = MountBind
		}
	}
	return o
}
