package compose

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	"github.com/docker/go-units"

	"github.com/drover-io/drover/jobspecs/internal/hclgen"
)

// tmpfsMount is a file system in memory, from the key tmpfs or from a volume of that type.
type tmpfsMount struct {
	target         string
	readOnly, exec bool
	size           int64  // bytes; 0 selects the default size
	mode           uint64 // 0 selects that of the image's directory
	uid, gid       uint64
}

// tmpfs writes the tmpfs mounts of a service into its config block.
func (c *converter) tmpfs(s *service, config *body) {
	for _, v := range s.Volumes {
		if v.Type != types.VolumeTypeTmpfs {
			continue
		}
		m := tmpfsMount{target: v.Target, readOnly: v.ReadOnly}
		if v.Tmpfs != nil {
			m.size, m.mode = int64(v.Tmpfs.Size), uint64(v.Tmpfs.Mode&0o7777)
		}
		m.write(config)
	}

	for _, entry := range s.Tmpfs {
		target, options, _ := strings.Cut(entry, ":")
		m := tmpfsMount{target: target}
		for option := range strings.SplitSeq(options, ",") {
			if changed, ok := m.with(option); ok {
				m = changed
			} else {
				c.note(s.Name+".tmpfs", fmt.Sprintf("%.100q is ignored: the supported options are size=64m, "+
					"mode=700, uid=1000, gid=1000, exec and ro", option))
			}
		}
		m.write(config)
	}
}

// with returns the mount with an option of mount(8), and whether that option is supported.
func (m tmpfsMount) with(option string) (tmpfsMount, bool) {
	var err error
	switch key, value, _ := strings.Cut(option, "="); key {
	case "", "defaults", "nosuid", "nodev", "relatime":
	case "ro", "rw":
		m.readOnly = key == "ro"
	case "exec", "noexec":
		m.exec = key == "exec"
	case "size":
		m.size, err = units.RAMInBytes(value)
	case "mode":
		m.mode, err = strconv.ParseUint(value, 8, 12)
		return m, err == nil && m.mode != 0
	case "uid":
		m.uid, err = strconv.ParseUint(value, 10, 31)
	case "gid":
		m.gid, err = strconv.ParseUint(value, 10, 31)
	default:
		return m, false
	}
	return m, err == nil
}

func (m tmpfsMount) write(config *body) {
	b := config.Block("mount")
	b.Set("type", "tmpfs")
	b.Set("target", literal(m.target))
	b.SetNonEmpty("readonly", m.readOnly)

	options := b.OptionalBlock("tmpfs_options")
	if m.size > 0 {
		options.Set("size", exactSize(m.size))
	}
	if m.mode != 0 {
		options.Set("mode", fmt.Sprintf("%#o", m.mode))
	}
	options.SetNonEmpty("uid", m.uid)
	options.SetNonEmpty("gid", m.gid)
	options.SetNonEmpty("exec", m.exec)
}

// exactSize returns a number of bytes as a container option, with a unit unless that would round it.
func exactSize(bytes int64) any {
	if bytes%(1<<20) != 0 {
		return bytes
	}
	return hclgen.Mebibytes(bytes)
}
