package compose

import (
	"slices"
	"time"
)

// writtenVolumes returns the names of the volumes that the services of a group can write to.
func writtenVolumes(g *group) (names []string) {
	for _, s := range g.services {
		for _, m := range s.mounts.volumes {
			if !m.readOnly {
				names = append(names, m.volume.name)
			}
		}
	}
	return names
}

// snapshotVolumes returns the volumes with a capacity that a new version of a group can change: those that it writes
// to, and those of the groups that it depends on, directly or not. Only a cluster below level 8 needs that list.
func (c *converter) snapshotVolumes(g *group) (names []string) {
	if g.isScheduled() { // the deployment starts no container for it
		return nil
	}

	reached := []*group{g}
	for i := 0; i < len(reached); i++ {
		names = append(names, c.writtenPools(reached[i])...)
		for _, s := range reached[i].services {
			for name := range s.DependsOn {
				if other := c.groupOf(name); other != nil && !slices.Contains(reached, other) {
					reached = append(reached, other)
				}
			}
		}
	}

	names = slices.DeleteFunc(names, func(name string) bool { return c.pools[name].capacity == "" })
	slices.Sort(names)
	return slices.Compact(names)
}

// updateSettings writes the attributes of the update block that concern snapshots and newer images.
func (c *converter) updateSettings(g *group, b *body) {
	first := g.services[0]
	x, at := first.extension.update, first.Name+"."+extensionKey
	for _, s := range g.services {
		if s.extension.update != x {
			c.refuse(s.Name+"."+extensionKey, "the service is updated together with "+first.Name,
				"give both the same revert_data, newer_images and image_age")
		}
	}

	volumes, written := c.snapshotVolumes(g), writtenVolumes(g)
	switch {
	case !x.revertData:
	case g.isScheduled():
		c.refuse(at+".revert_data", "has no effect on a scheduled service", "remove it")
	case len(volumes)+len(written) == 0:
		c.refuse(at+".revert_data", "has no effect, because the service writes to no volume", "remove it")
	}

	b.SetNonEmpty("snapshot", volumes)
	b.SetNonEmpty("revert_data", x.revertData)
	b.SetNonEmpty("newer_images", string(x.newerImages))
	b.SetNonEmpty("image_age", time.Duration(x.imageAge))
}
