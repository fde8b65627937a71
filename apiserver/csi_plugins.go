package apiserver

import (
	"iter"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/volumes/csi/csiapi"
)

// watchPlugins waits for a change to anything that the status of a plugin is derived from.
func watchPlugins(c *call) watchFor {
	w := watchVolumes(c)
	return watchFor{
		keys: append(w.keys, state.KeyJobs()),
		changed: func(snap *state.Snapshot, since uint64) bool {
			return w.changed(snap, since) || anyJobChanged(snap, since, api.AllNamespaces)
		},
	}
}

// csiPlugins returns the plugins in a snapshot, which it computes once for each request and snapshot.
func (c *call) csiPlugins(snap *state.Snapshot) map[string]*state.CSIPlugin {
	if c.pluginsOf != snap {
		c.pluginsOf, c.plugins = snap, snap.CSIPlugins()
	}
	return c.plugins
}

func listCSIPlugins(c *call, snap *state.Snapshot) ([]api.CSIPlugin, error) {
	p := parser{values: c.query}
	p.oneOf("type", state.VolumeTypeCSI)
	if p.err != nil {
		return nil, p.err
	}
	plugins := filtered(slices.Values(snap.SortedCSIPlugins()), func(p *state.CSIPlugin) bool {
		return strings.HasPrefix(p.ID, c.opts.prefix)
	})
	return page(c, plugins, func(p *state.CSIPlugin) string { return p.ID },
		func(p *state.CSIPlugin) api.CSIPlugin { return c.redactPlugin(csiapi.PluginStub(p)) })
}

func (c *call) csiPlugin(snap *state.Snapshot, id string) (*state.CSIPlugin, error) {
	if p := c.csiPlugins(snap)[id]; p != nil {
		return p, nil
	}
	return nil, api.NewError(api.CodeNotFound, "run its jobs first; `drover plugin status` lists the plugins",
		"plugin %.200q not found", id)
}

// checkMountGroup returns an error if a volume has a group that would have no effect.
func (c *call) checkMountGroup(snap *state.Snapshot, v *state.Volume) error {
	unable := func(t state.CSIPluginTask) bool {
		return t.Healthy && !slices.Contains(t.NodeCapabilities, "VOLUME_MOUNT_GROUP")
	}
	if p := c.csiPlugins(snap)[v.CSI.PluginID]; v.GID != 0 && p != nil && slices.ContainsFunc(p.Nodes, unable) {
		return api.NewError(api.CodeInvalid, "remove gid, and change the files' group in a prestart task",
			"volume %s: plugin %s does not have the capability VOLUME_MOUNT_GROUP", v.Name, p.ID)
	}
	return nil
}

func readCSIPlugin(c *call, snap *state.Snapshot) (api.CSIPlugin, error) {
	p, err := c.csiPlugin(snap, c.id())
	if err != nil {
		return api.CSIPlugin{}, err
	}
	return c.redactPlugin(csiapi.Plugin(snap, p, func(a *state.Alloc) bool { return c.canSeeJobs(a.Namespace) })), nil
}

func prefixPlugins(_ *call, snap *state.Snapshot, prefix string) iter.Seq[string] {
	ids := mapped(slices.Values(snap.SortedCSIPlugins()), func(p *state.CSIPlugin) string { return p.ID })
	return filtered(ids, func(id string) bool { return strings.HasPrefix(id, prefix) })
}

func prefixCSIVolumes(c *call, snap *state.Snapshot, prefix string) iter.Seq[string] {
	entries := filtered(slices.Values(c.visibleVolumes(snap, prefix)),
		func(e *volumeEntry) bool { return e.kind == state.VolumeTypeCSI })
	return mapped(entries, func(e *volumeEntry) string { return e.owner.Name })
}
