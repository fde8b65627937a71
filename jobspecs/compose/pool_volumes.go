package compose

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/drover-io/drover/internal/values"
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
