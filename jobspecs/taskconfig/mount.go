package taskconfig

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/drover-io/drover/internal/values"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/netshare"
)

// Mount types.
const (
	MountBind   = "bind"
	MountVolume = "volume"
	MountTmpfs  = "tmpfs"
)

// MountOption is one entry of volumes, mount or mounts.
type MountOption struct {
	Key         string // the config key that defined the mount
	Type        string
	Source      string // bind: a path; volume: a name
	Mounted     string // volume: its mount point on the node, if it has one; set by the driver
	Target      string
	ReadOnly    bool
	Propagation string // "" means rprivate, or rslave for a host path that contains the data directory
	MustExist   bool   // bind: a missing source is an error instead of being created
	NoCopy      bool   // volume: not filled from the image
	Labels      bool   // volume: the job specified labels
	Size        int64  // tmpfs, bytes; 0 means half of the node's memory
	Mode        uint32 // tmpfs; 0 means 1777
	UID, GID    int64  // tmpfs: its owner
	Exec        bool   // tmpfs: programs in it can be executed
	Ignored     string // options of a volumes entry that have no effect, each after a space

	// Share is set for a volume that is a network share. Source is then only a label.
	Share *netshare.Share
	// ShareError is why the share is invalid, if its options have an expression that a node may yet resolve.
	ShareError error
}

func (m MountOption) name() string {
	if m.Source == "" {
		return m.Type
	}
	return m.Source
}

// IsHostPath reports whether the source is an absolute path on the node.
func (m MountOption) IsHostPath() bool {
	return m.Type == MountBind && strings.HasPrefix(m.Source, "/")
}

// CreatesSource reports whether a missing source in the allocation directory is created as a directory. Mount blocks do
// so for shared data, and for read-only directories that templates or secrets may leave empty. A name such as
// local/app.conf is more likely a misspelled file.
func (m MountOption) CreatesSource() bool {
	source := path.Clean(m.Source)
	if !m.MustExist || IsBelow(source, "../alloc/data") {
		return true
	}

	dir, rest, _ := strings.Cut(source, "/")
	name, _, _ := strings.Cut(rest, "/")
	rendered := dir == "local" || dir == "secrets"
	return rendered && m.ReadOnly && !strings.Contains(name, ".")
}

// AllMounts returns the entries of volumes, mount and mounts.
func (o *Options) AllMounts() []MountOption { return slices.Concat(o.Volumes, o.Mounts) }

var (
	propagations = []string{"private", "rprivate", "slave", "rslave", "shared", "rshared"}
	// VolumeName matches the valid names of named volumes.
	VolumeName = sync.OnceValue(func() *regexp.Regexp {
		return regexp.MustCompile(`^[a-zA-Z0-9][a-zA-Z0-9_.-]{0,127}$`)
	})
)

// ReadVolumes decodes entries such as "source:target:ro,rslave".
func (o *Options) ReadVolumes(v any) error {
	list, err := texts(v)
	if err != nil {
		return err
	}
	var errs []error
	for i, entry := range list {
		if validWithSample(entry, func(v any) bool { _, err := parseVolume(v.(string)); return err == nil }) {
			continue // the expression may resolve to text with a colon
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

// set applies one option of a volumes entry.
func (m *MountOption) set(opt string) error {
	switch {
	case opt == "ro":
		m.ReadOnly = true
	case opt == "rw":
	case opt == "nocopy" && m.Type == MountVolume:
		m.NoCopy = true
	case m.Type == MountVolume && (opt == "private" || opt == "rprivate"): // the default
	case slices.Contains(propagations, opt):
		m.Propagation = opt
	case opt == "z", opt == "Z": // containers are not confined by SELinux, so the files need no label
	case slices.Contains([]string{"cached", "delegated", "consistent", "rbind", "exec", "suid", "dev"}, opt):
	case slices.Contains([]string{"noexec", "nosuid", "nodev", "U"}, opt): // Podman's
		m.Ignored += " " + opt
	case opt == "nocopy":
		return errors.New("option \"nocopy\" applies only to named volumes, such as data:/var/lib")
	default:
		return fmt.Errorf("unknown option %q; valid options are ro, rw and %s", opt, strings.Join(propagations, ", "))
	}
	return nil
}

func (o *Options) readMountTaskDirs(v any) error {
	mounted, err := values.Bool(v)
	o.NoTaskDirs = !mounted
	return err
}

// readMounts decodes the mount blocks or the mounts list.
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
			if !validWithSample(b, func(v any) bool {
				_, err := readMount(key, v.(map[string]any))
				return err == nil
			}) {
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
			"uid":  into(&m.UID, number(0, math.MaxInt32)),
			"gid":  into(&m.GID, number(0, math.MaxInt32)),
			"exec": into(&m.Exec, values.Bool),
		}),
		"volume_options": oneBlock(map[string]reader{
			"no_copy":       into(&m.NoCopy, values.Bool),
			"labels":        into(&labels, textMap),
			"driver_config": m.readVolumeDriver,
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

// readVolumeDriver accepts Docker's local driver without options, which is equivalent to a Drover volume, or with the
// options of a network share.
func (m *MountOption) readVolumeDriver(v any) error {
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
		return fmt.Errorf("the volume plugin %q is not supported; use a network share or a CSI volume, or mount the "+
			"storage on the node and use type = \"bind\", source = \"/its/path\"", name)
	}
	switch kind, device = options["type"], options["device"]; {
	case len(options) == 0:
		return nil
	case kind == MountTmpfs:
		return errors.New("options: for a tmpfs use type = \"tmpfs\"")
	case strings.HasPrefix(device, "/") && strings.Contains(options["o"], "bind"):
		return fmt.Errorf("options: for a host path use type = \"bind\", source = %q", device)
	}
	return m.readShare(options)
}

// readShare decodes the options with which Docker's local driver mounts a file system.
func (m *MountOption) readShare(options map[string]string) error {
	kind, device := options["type"], options["device"]
	for _, key := range slices.Sorted(maps.Keys(options)) {
		if key != "type" && key != "device" && key != "o" {
			return fmt.Errorf("options: %w", unknownField(key, []string{"device", "o", "type"}))
		}
	}
	share, err := netshare.ParseDocker(kind, device, options["o"])
	if err != nil {
		err = fmt.Errorf("options: %w", err)
	}
	m.Share = &share
	isShareType := kind == "nfs" || kind == "nfs4" || kind == "cifs"
	if HasExpression(kind) || isShareType && (HasExpression(device) || HasExpression(options["o"])) {
		m.ShareError, err = err, nil
	}
	return err
}

// parseMode parses the mode of a tmpfs: decimal as in Docker's API, or octal with a leading 0.
func parseMode(s string) (uint32, error) {
	n, err := strconv.ParseUint(s, 0, 32)
	if err != nil || n > 0o7777 {
		return 0, fmt.Errorf("tmpfs_options: mode: must be a mode such as \"01777\" or 1023, its decimal form, not %q",
			s)
	}
	return uint32(n), nil
}

// check validates a mount without access to a node.
func (m *MountOption) check() error {
	if err := m.CheckTarget(); err != nil {
		return err
	}

	hasTmpfsOptions := m.Size != 0 || m.Mode != 0 || m.UID != 0 || m.GID != 0 || m.Exec
	switch {
	case m.Propagation != "" && m.Type != MountBind:
		return errors.New("bind_options requires type = \"bind\"")
	case hasTmpfsOptions && m.Type != MountTmpfs:
		return errors.New("tmpfs_options requires type = \"tmpfs\"")
	case (m.NoCopy || m.Share != nil) && m.Type != MountVolume:
		return errors.New("volume_options requires type = \"volume\"")
	}
	return m.checkSource()
}

// CheckTarget cleans the target path, and rejects one that is relative or reserved.
func (m *MountOption) CheckTarget() error {
	if m.Target == "" {
		return errors.New("target is missing: an absolute path in the container")
	}
	if !strings.HasPrefix(m.Target, "/") {
		return fmt.Errorf("target %q is not an absolute path", m.Target)
	}
	m.Target = path.Clean(m.Target)
	if m.Target == "/proc" && m.IsHostPath() && path.Clean(m.Source) == "/proc" {
		return nil // the host's /proc replaces the container's
	}
	for _, reserved := range []string{"/", "/proc", "/alloc/logs"} {
		if m.Target == reserved {
			return fmt.Errorf("target %s is reserved", reserved)
		}
	}
	if (m.Target == "/dev" || m.Target == "/sys") && !m.IsHostPath() {
		return fmt.Errorf("target %s is reserved for host paths, such as the node's %s", m.Target, m.Target)
	}
	for _, dir := range []string{"/proc", "/alloc/logs"} {
		if IsBelow(m.Target, dir) {
			return fmt.Errorf("target %s: nothing can be mounted below %s", m.Target, dir)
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
		if m.Share != nil {
			return nil
		}
		if m.Source == "" {
			return errors.New("source is missing: the name of the volume")
		}
		if !VolumeName().MatchString(m.Source) {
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
			return fmt.Errorf("propagation %q works only with host paths", m.Propagation)
		}
		_, err := AllocPath("task", m.Source)
		return err
	}
	return nil
}

// AllocPath converts a source that is relative to the task directory into a path relative to the allocation directory.
// It allows only paths that belong to the task. The rest of the allocation directory holds the agent's state and the
// log files, which the shim opens as root. The task directory itself is rejected too, because a task that could write
// there could replace local/ with a symlink.
func AllocPath(task, source string) (string, error) {
	p := path.Join("/alloc dir", task, source)
	rel, inside := strings.CutPrefix(p, "/alloc dir/")
	if !inside {
		return "", fmt.Errorf("source %q is outside the allocation directory", source)
	}
	if IsBelow(rel, task) || IsBelow(rel, "alloc") && !IsOrBelow(rel, "alloc/logs") {
		return rel, nil
	}
	return "", fmt.Errorf("source %q cannot be mounted; use a path below the task's directory, such as local/site, or "+
		"below ../alloc/data/", source)
}

// Sees reports whether the mounts of a config block expose a file of the task directory to the container.
func Sees(config map[string]any, file string) bool {
	o, _, _ := readOptions(config)
	return HasExpression(file) || HasExpression(config["volumes"]) ||
		slices.ContainsFunc(o.AllMounts(), func(m MountOption) bool {
			source := path.Clean(m.Source)
			return (m.Type == MountBind || m.Key == "volumes") && (source == file || IsBelow(file, source))
		})
}

// IsBelow reports whether p is inside dir.
func IsBelow(p, dir string) bool { return strings.HasPrefix(p, dir+"/") }

// IsOrBelow reports whether p is dir or is inside it.
func IsOrBelow(p, dir string) bool { return p == dir || IsBelow(p, dir) }

// CheckDestination validates the path at which a volume is mounted in a container.
func CheckDestination(destination string) error {
	if HasExpression(destination) {
		return nil
	}
	m := MountOption{Type: MountBind, Source: "/volume", Target: path.Join("/", destination)}
	return m.CheckTarget()
}
