package compose

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/drover-io/drover/internal/values"

	"github.com/drover-io/drover/state"
)

// The limits of a volume block.
const (
	minCapacityMB = 16
	maxCapacityMB = 1 << 40
	maxReplicas   = 8
)

// poolSettings is the x-drover key of a volume.
type poolSettings struct {
	capacity capacity
	replicas replicaCount
}

func (p *poolSettings) fields() map[string]any {
	return map[string]any{"capacity": &p.capacity, "replicas": &p.replicas}
}

// capacity is a size as the file has it, such as 10GiB.
type capacity string

func (c *capacity) decode(value any) error {
	text := fmt.Sprint(value)
	_, err := values.Int(text)
	lacksUnit := err == nil // Compose would mean bytes, and a job file MiB

	if mb, err := values.Memory().Parse(text); err != nil || lacksUnit || mb < minCapacityMB || mb > maxCapacityMB {
		return fmt.Errorf("write a size of at least %dMiB with its unit, such as 10GiB", minCapacityMB)
	}
	*c = capacity(text)
	return nil
}

type replicaCount int

func (r *replicaCount) decode(value any) error {
	n, err := strconv.Atoi(fmt.Sprint(value))
	if err != nil || n < 0 || n > maxReplicas {
		return errors.New("write a number from 0 to " + strconv.Itoa(maxReplicas))
	}
	*r = replicaCount(n)
	return nil
}

// findPools reads the x-drover keys of the project's volumes, and refuses what is invalid.
func (c *converter) findPools() {
	c.pools = map[string]poolSettings{}
	for _, key := range sorted(c.project.Volumes) {
		config, at := c.project.Volumes[key], "volumes."+key+"."+extensionKey
		var p poolSettings
		isValid := c.decodeExtension(at, config.Extensions[extensionKey], p.fields(), "capacity: 10GiB")

		switch other, isShared := c.pools[config.Name]; {
		case !isValid, p == poolSettings{}:
		case bool(config.External):
			c.refuse(at, "would create or change an external volume",
				"write name: "+config.Name+" instead of external, which also uses an existing pool volume")
		case cmp.Or(config.Driver, "local") != "local" || len(config.DriverOpts) > 0:
			c.refuse(at, "a pool volume has no driver or driver_opts", "remove those keys, or this one")
		case isShared && other != p:
			c.refuse(at, "another entry has the name "+config.Name+" and other settings", "keep only one of them")
		default:
			c.pools[config.Name] = p
		}
	}
}

// writtenPools returns the sorted names of the pool volumes that the services of a group can write to.
func (c *converter) writtenPools(g *group) []string {
	names := map[string]bool{}
	for _, s := range g.services {
		for _, m := range s.mounts.volumes {
			if _, isPool := c.pools[m.volume.name]; isPool && !m.readOnly {
				names[m.volume.name] = true
			}
		}
	}
	return sorted(names)
}

// hasOtherWriter reports whether a group other than g can write to a pool volume.
func (c *converter) hasOtherWriter(g *group, volume string) bool {
	return slices.ContainsFunc(c.groups, func(o *group) bool {
		return o != g && slices.Contains(c.writtenPools(o), volume)
	})
}

// isSingleton reports whether a group writes to a volume with replicas, which fails over only if its writers hold
// leases. The runs of a schedule cannot hold one.
func (c *converter) isSingleton(g *group) bool {
	isReplicated := func(name string) bool { return c.pools[name].replicas > 0 }
	return !g.isScheduled() && slices.ContainsFunc(c.writtenPools(g), isReplicated)
}

// poolAttributes completes the volume block of a pool volume. Every group states the settings, because any of them may
// be placed first.
func (c *converter) poolAttributes(g *group, volume string, b *body) {
	p, isPool := c.pools[volume]
	if !isPool {
		return
	}

	b.SetNonEmpty("capacity", string(p.capacity))
	b.SetNonEmpty("replicas", int(p.replicas))
	switch {
	case !slices.Contains(c.writtenPools(g), volume) && c.hasOtherWriter(g, volume):
		// Otherwise the group could fill the volume from its image, and as a writer it would prevent a failover.
		b.Set("read_only", true)
	case p.replicas > 0:
		b.Set("access_mode", "single-node-multi-writer", "as in Docker, although a singleton mounts it")
	}
}

// snapshotVolumes returns the pool volumes that a new version of a group can change: those that it writes to, and
// those of the groups that it depends on, directly or not.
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

	volumes := c.snapshotVolumes(g)
	writesAlone := func(name string) bool { return !c.hasOtherWriter(g, name) }
	writesData := slices.ContainsFunc(g.services, (*service).writesData)
	switch {
	case !x.revertData && x.newerImages == state.NewerImagesAuto && writesData:
		c.refuse(at+".newer_images", "the old image would start on migrated data after a failed update",
			"set revert_data: true, and add x-drover: {capacity: 10GiB} to each volume that the service writes to")
	case !x.revertData:
	case g.isScheduled():
		c.refuse(at+".revert_data", "has no effect on a scheduled service", "remove it")
	case len(volumes) == 0:
		c.refuse(at+".revert_data", "has no effect without a pool volume",
			"add x-drover: {capacity: 10GiB} to the volume that the service writes to")
	case !slices.ContainsFunc(c.writtenPools(g), writesAlone):
		c.note(at+".revert_data", "restores nothing, because the service is not the only writer of a pool volume; "+
			"after a failure, use `drover stack revert --data`")
	}

	b.SetNonEmpty("snapshot", volumes)
	b.SetNonEmpty("revert_data", x.revertData)
	b.SetNonEmpty("newer_images", string(x.newerImages))
	b.SetNonEmpty("image_age", time.Duration(x.imageAge))
}
