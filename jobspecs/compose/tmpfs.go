package compose

import (
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	"github.com/docker/go-units"

	"github.com/drover-io/drover/internal/convert/hclgen"
)

// tmpfsMount is a file system in memory, from the key tmpfs or from a volume of that type.
type tmpfsMount struct {
	target   string
	readOnly bool
	size     int64 // bytes; 0 selects the default size
}

// tmpfs writes the tmpfs mounts of a service into its config block.
func (c *converter) tmpfs(s *service, config *body) {
	for _, v := range s.Volumes {
		if v.Type != types.VolumeTypeTmpfs {
			continue
		}
		m := tmpfsMount{target: v.Target, readOnly: v.ReadOnly}
		if v.Tmpfs != nil {
			m.size = int64(v.Tmpfs.Size)
		}
		m.write(config)
	}

	for _, entry := range s.Tmpfs {
		target, options, _ := strings.Cut(entry, ":")
		m := tmpfsMount{target: target}
		for _, o := range strings.Split(options, ",") {
			if text, ok := strings.CutPrefix(o, "size="); ok {
				m.size, _ = units.RAMInBytes(text) // 0 selects the default size
			}
		}
		m.write(config)
	}
}

func (m tmpfsMount) write(config *body) {
	b := config.Block("mount")
	b.Set("type", "tmpfs")
	b.Set("target", m.target)
	b.SetNonEmpty("readonly", m.readOnly)
	if m.size > 0 {
		b.Block("tmpfs_options").Set("size", hclgen.Mebibytes(m.size))
	}
}
