package compose

import (
	"path"
	"strings"
)

// inPlace returns the path on the node of a mounted path that is at or below an entry of Input.InPlace, or "".
func (c *converter) inPlace(p boundPath) string {
	for _, name := range []string{c.portablePath(p.path), p.path} {
		for _, dir := range sorted(c.in.InPlace) {
			if isOrBelow(name, dir) {
				return path.Join(c.in.InPlace[dir], strings.TrimPrefix(name, dir))
			}
		}
	}
	return ""
}
