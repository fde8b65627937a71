package taskconfig

import (
	"errors"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/drover-io/drover/internal/values"
	"github.com/drover-io/drover/state"
)

// Types of mounts.
const (
	MountBind   = "bind"
	MountVolume = "volume"
	MountTmpfs  = "tmpfs"
)

// MountOption is one entry of volumes, mount or mounts.
type MountOption struct {
	Key         string // "mount"
	Type        string
	Source      string // bind: a path; volume: a name
	Target      string
	ReadOnly    bool
	Propagation string // "" means rprivate
	MustExist   bool   // bind: a source that is missing is an error, and not made
	NoCopy      bool   // volume: not filled from the image
	Labels      bool   // volume: it was to have labels
	Size        int64  // tmpfs, bytes; 0 means half of the node's memory
	Mode        uint32 // tmpfs; 0 means 1777
}

func (m MountOption) name() string {
	if m.Source == "" {
		return m.Type
	}
	return m.Source
}

// IsHostPath reports whether the source is a path of the node.
func (m MountOption) IsHostPath() bool {
	return m.Type == MountBind && strings.HasPrefix(m.Source, "/")
}

func (o *Options) AllMounts() []MountOption { return slices.Concat(o.Volumes, o.Mounts) }

var (
	propagations = []string{"private", "rprivate", "slave", "rslave", "shared", "rshared"}
	VolumeName   = regexp.MustCompile(`^[a-zA-Z0-9][a-zA-Z0-9_.-]{0,127}$`)
)

// ReadVolumes reads "source:target:ro,rslave".
func (o *Options) ReadVolumes(v any) error {
	list, err := texts(v)
	if err != nil {
		return err
	}
	var errs []error
	for i, entry := range list {
		if someValue(entry, func(v any) bool { _, err := parseVolume(v.(string)); return err == nil }) {
			continue // a colon may be part of it
		}
		m, err := parseVolume(entry)
		if err != nil {
			errs = append(errs, entryError{i, fmt.Errorf("%q: %w", entry, err)})
			continue
		}
		o.Volumes = append(o.Volumes, m)
	}
	return errors.Join(errs...)
}

func parseVolume(entry string) (MountOption, error) {
	m := MountOption{Key: "volumes", Type: MountBind}
	parts := strings.Split(entry, ":")
	if len(parts) < 2 || len(parts) > 3 || parts[0] == "" {
		return m, errors.New("must be source:target or source:target:options")
	}
	m.Source, m.Target = parts[0], parts[1]
	if state.DockerVolume(entry) != "" {
		m.Type = MountVolume
	}
	if len(parts) == 3 {
		for _, opt := range strings.Split(parts[2], ",") {
			if err := m.set(opt); err != nil {
				return m, err
			}
		}
	}
	return m, m.check()
}

// set takes an option of an entry of volumes.
func (m *MountOption) set(opt string) error {
	switch {
	case opt == "ro":
		m.ReadOnly = true
	case opt == "rw":
	case opt == "nocopy" && m.Type == MountVolume:
		m.NoCopy = true
	case m.Type == MountVolume && (opt == "private" || opt == "rprivate"): // as it is anyway
	case slices.Contains(propagations, opt):
		m.Propagation = opt
	case opt == "z", opt == "Z":
		return fmt.Errorf("option %q: SELinux labels are not supported; label the files on the node", opt)
	case opt == "nocopy":
		return errors.New("option \"nocopy\" is for named volumes: data:/var/lib")
	default:
		return fmt.Errorf("unknown option %q; known are ro, rw and %s", opt, strings.Join(propagations, ", "))
	}
	return nil
}

// readMounts reads the blocks of mount, or the list of mounts.
func (o *Options) readMounts(key string) reader {
	return func(v any) error {
		list, err := blocks(v)
		if err != nil {
			return err
		}
		var errs []error
		for i, b := range list {
			m, err := readMount(key, b)
			if err == nil {
				o.Mounts = append(o.Mounts, m)
				continue
			}
			if !someValue(b, func(v any) bool { _, err := readMount(key, v.(map[string]any)); return err == nil }) {
				errs = append(errs, entryError{i, err})
			}
		}
		return errors.Join(errs...)
	}
}

func readMount(key string, block map[string]any) (MountOption, error) {
	m := MountOption{Key: key, Type: MountVolume, MustExist: true}
	var mode string
	var labels map[string]string
	err := readBlock(block, map[string]reader{
		"type":     into(&m.Type, oneOf(MountBind, MountTmpfs, MountVolume)),
		"target":   into(&m.Target, text),
		"source":   into(&m.Source, text),
		"readonly": into(&m.ReadOnly, values.Bool),
		"bind_options": oneBlock(map[string]reader{
			"propagation": into(&m.Propagation, oneOf(append([]string{""}, propagations...)...)),
		}),
		"tmpfs_options": oneBlock(map[string]reader{
			"size": into(&m.Size, size),
			"mode": into(&mode, text),
		}),
		"volume_options": oneBlock(map[string]reader{
			"no_copy":       into(&m.NoCopy, values.Bool),
			"labels":        into(&labels, textMap),
			"driver_config": readVolumeDriver,
		}),
	})
	if err == nil && mode != "" {
		m.Mode, err = parseMode(mode)
	}
	if err != nil {
		return m, err
	}
	m.Labels = len(labels) > 0
	return m, m.check()
}

// readVolumeDriver takes Docker's local driver without options, which is what volumes are here. With options it mounts
// something, which only the node can.
func readVolumeDriver(v any) error {
	var name, kind, device string
	var options map[string]string
	list, err := blocks(v)
	if err != nil {
		return err
	}
	for _, b := range list {
		err := readBlock(b, map[string]reader{"name": into(&name, text), "options": into(&options, textMap)})
		if err != nil {
			return err
		}
	}
	if name != "" && name != "local" {
		return fmt.Errorf("the volume plugin %q is not supported; a volume is a directory of the node. Mount the "+
			"storage on the node and use type = \"bind\", source = \"/its/path\"", name)
	}
	switch kind, device = options["type"], options["device"]; {
	case len(options) == 0:
		return nil
	case kind == MountTmpfs:
		return errors.New("options: for a tmpfs use type = \"tmpfs\"")
	case strings.HasPrefix(device, "/") && strings.Contains(options["o"], "bind"):
		return fmt.Errorf("options: for a path of the node use type = \"bind\", source = %q", device)
	}
	return fmt.Errorf("options: containers do not mount %s; mount it on the node, in /etc/fstab for example, and use "+
		"type = \"bind\", source = \"/its/path\"", strings.TrimSpace(kind+" "+device))
}

// parseMode reads the mode of a tmpfs: as Docker's API, decimal, or with a leading 0, octal.
func parseMode(s string) (uint32, error) {
	n, err := strconv.ParseUint(s, 0, 32)
	if err != nil || n > 0o7777 {
		return 0, fmt.Errorf("tmpfs_options: mode: must be a mode such as \"01777\" or 1023, its decimal form, not %q",
			s)
	}
	return uint32(n), nil
}

// check says what is wrong with a mount wherever it is to be.
func (m *MountOption) check() error {
	if err := m.CheckTarget(); err != nil {
		return err
	}
	switch {
	case m.Propagation != "" && m.Type != MountBind:
		return errors.New("bind_options are for type = \"bind\"")
	case (m.Size != 0 || m.Mode != 0) && m.Type != MountTmpfs:
		return errors.New("tmpfs_options are for type = \"tmpfs\"")
	case m.NoCopy && m.Type != MountVolume:
		return errors.New("volume_options are for type = \"volume\"")
	}
	return m.checkSource()
}

func (m *MountOption) CheckTarget() error {
	if m.Target == "" {
		return errors.New("target is missing: an absolute path in the container")
	}
	if !strings.HasPrefix(m.Target, "/") {
		return fmt.Errorf("target %q is not an absolute path", m.Target)
	}
	m.Target = path.Clean(m.Target)
	if m.Target == "/proc" && m.IsHostPath() && path.Clean(m.Source) == "/proc" {
		return nil // the node's processes in place of the container's
	}
	for _, taken := range []string{"/", "/proc", "/alloc", "/alloc/logs", "/local", "/secrets"} {
		if m.Target == taken {
			return fmt.Errorf("target %s is reserved", taken)
		}
	}
	if (m.Target == "/dev" || m.Target == "/sys") && !m.IsHostPath() {
		return fmt.Errorf("target %s is reserved for paths of the node, such as its own %s", m.Target, m.Target)
	}
	for _, closed := range []string{"/proc", "/alloc/logs"} {
		if IsBelow(m.Target, closed) {
			return fmt.Errorf("target %s: nothing can be mounted below %s", m.Target, closed)
		}
	}
	return nil
}

func (m *MountOption) checkSource() error {
	switch m.Type {
	case MountTmpfs:
		if m.Source != "" {
			return errors.New("a tmpfs has no source")
		}
	case MountVolume:
		if m.Source == "" {
			return errors.New("source is missing: the name of the volume")
		}
		if !VolumeName.MatchString(m.Source) {
			return fmt.Errorf("source %q is not a volume name (letters, digits, '-', '_' and '.'); for a path use "+
				"type = \"bind\"", m.Source)
		}
	case MountBind:
		if m.Source == "" {
			return errors.New("source is missing: a path")
		}
		if m.IsHostPath() {
			m.Source = path.Clean(m.Source)
			return nil
		}
		if m.Propagation != "" && m.Propagation != "private" && m.Propagation != "rprivate" {
			return fmt.Errorf("propagation %q works only with paths of the node", m.Propagation)
		}
		_, err := AllocPath("task", m.Source)
		return err
	}
	return nil
}

// AllocPath turns a relative source, which is below the task's directory, into a path below the allocation's. Only what
// is a task's own may be named: the rest of the directory is the agent's record, and the log files, which the shim
// opens as root. Nor may the task's directory itself: who can write there could put a link in the place of local/.
func AllocPath(task, source string) (string, error) {
	p := path.Join("/alloc dir", task, source)
	rel, inside := strings.CutPrefix(p, "/alloc dir/")
	if !inside {
		return "", fmt.Errorf("source %q leads out of the allocation's directory", source)
	}
	if IsBelow(rel, task) || IsBelow(rel, "alloc") && !IsOrBelow(rel, "alloc/logs") {
		return rel, nil
	}
	return "", fmt.Errorf("source %q cannot be mounted; use a path below the task's directory, such as local/site, or "+
		"below ../alloc/data/", source)
}

// Sees reports whether the mounts of a config block show a container a file of its task's directory.
func Sees(config map[string]any, file string) bool {
	o, _, _ := readOptions(config)
	return HasExpression(file) || HasExpression(config["volumes"]) ||
		slices.ContainsFunc(o.AllMounts(), func(m MountOption) bool {
			source := path.Clean(m.Source)
			return (m.Type == MountBind || m.Key == "volumes") && (source == file || IsBelow(file, source))
		})
}

// IsBelow reports whether a path lies below a directory.
func IsBelow(p, dir string) bool { return strings.HasPrefix(p, dir+"/") }

func IsOrBelow(p, dir string) bool { return p == dir || IsBelow(p, dir) }
