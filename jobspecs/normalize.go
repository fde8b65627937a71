package jobspecs

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/drover-io/drover/state"
)

// normalize converts the tree from either reader to the canonical form of a state.Job. It resolves alternative
// spellings and applies inheritance and defaults.
func (c *collector) normalize(job *node) {
	if !job.has("id") {
		job.attrs["id"] = attr{value: job.label, at: job.at}
	}
	id := job.attrs["id"]
	if c.handwritten && strings.Contains(job.str("id"), "${") {
		c.errorf(id.at, "the job's ID must be known when the file is parsed; use an input variable: ${var.NAME}")
	}
	if a := job.attrs["name"]; !job.has("name") || a.value == "" && !a.invalid {
		job.attrs["name"] = attr{value: job.label, at: job.at}
	}
	c.wrapTasks(job)
	c.limitCounts(job)
	if c.aborted {
		return
	}
	c.dropIneffectiveInJob(job)
	c.placement(job)
	groups := job.all("group")
	for _, g := range groups {
		c.javaTasks(g)
		c.legacyPorts(g)
		c.cniMode(g)
		c.dropMountOptions(g)
		c.warnUnprivilegedPlugins(g)
		c.containerOptions(g)
		dropDefaultHostNetwork(g)
		defaultToHostMode(g)
		c.legacyDisconnect(g)
		c.scaling(job, g)
		inherit(g, job)
		c.dropIneffective(job, g)
		c.migrateDisk(g)
		c.placement(g)
		for _, t := range g.all("task") {
			inherit(t, g)
			c.placement(t)
			c.taskScaling(job, t)
			c.secretFiles(t, job, g)
			c.templates(t)
			c.normalizeIdentities(t)
		}
		g.drop("secret")
	}
	job.drop("secret")
	c.services(job, groups)
	// The groups have inherited these blocks.
	job.children = slices.DeleteFunc(job.children, func(k *node) bool { return inheritable(k, job.blocks["group"]) })
	system := job.str("type") == state.JobTypeSystem
	batch := state.RunsToEnd(job.str("type"))
	for _, g := range groups {
		adjustReschedule(g.child("reschedule"), batch)
		if !batch {
			stagger(g, system)
			implyRollback(g.child("update"))
		}
		if system {
			c.rejectMigrate(g)
		} else {
			adjustMigrate(g)
		}
	}
	defaultAttrs(job, batch)
	for _, k := range job.children {
		applyDefaults(k, batch)
		if system {
			k.drop("migrate")
		}
	}
	c.checkCounts(job, groups)
	c.warnEndlessRestarts(groups)
}

// wrapTasks wraps each task that is directly in the job in a group of the same name.
func (c *collector) wrapTasks(job *node) {
	tasks := job.all("task")
	job.drop("task")
	for _, t := range tasks {
		g := newNode(job.blocks["group"], t.label, t.at)
		g.children = []*node{t}
		c.adopt(job, g)
	}
}

// migrateDisk makes ephemeral_disk.migrate imply sticky. A group that starts new allocations alongside the old ones
// cannot hand over its data, so migrate is dropped with a warning.
func (c *collector) migrateDisk(g *node) {
	d := g.child("ephemeral_disk")
	if d == nil || d.attrs["migrate"].value != true || d.attrs["sticky"].value == true || d.attrs["sticky"].invalid {
		return
	}
	for _, name := range []string{"canary", "max_surge"} {
		if u := g.child("update"); u != nil && u.has(name) && fmt.Sprint(u.attrs[name].value) != "0" {
			c.warnf(d.attrs["migrate"].at, "ephemeral_disk.migrate has no effect with update.%s: the data is still in "+
				"use when a new allocation starts; remove %[1]s to keep the data", name)
			delete(d.attrs, "migrate")
			return
		}
	}
	d.attrs["sticky"] = d.attrs["migrate"]
}

// limitCounts rejects excessive groups and tasks before each gets its defaults.
func (c *collector) limitCounts(job *node) {
	groups := job.all("group")
	if len(groups) > MaxGroups {
		c.abort(groups[MaxGroups].at, "%s has %d groups; the limit is %d", job.title(), len(groups), MaxGroups)
	}
	for _, g := range groups {
		if tasks := g.all("task"); len(tasks) > MaxTasks {
			c.abort(tasks[MaxTasks].at, "%s has %d tasks; the limit is %d", g.title(), len(tasks), MaxTasks)
		}
	}
}

// checkCounts rejects missing groups, tasks and required attributes.
func (c *collector) checkCounts(job *node, groups []*node) {
	if len(groups) == 0 && !job.incomplete {
		c.extraErrorf(job.at, "%s has no group and no task", job.title())
	}
	for _, g := range groups {
		tasks := g.all("task")
		if len(tasks) == 0 && !g.incomplete {
			c.extraErrorf(g.at, "%s has no task", g.title())
		}
		for _, t := range tasks {
			c.checkRequired(t)
			for _, a := range t.all("action") {
				c.checkRequired(a)
			}
		}
	}
}

func (c *collector) checkRequired(n *node) {
	for _, name := range n.names {
		if f := n.schema.attrs[name]; f != nil && f.Required && !n.has(name) {
			hint := ""
			if f.Words != nil {
				hint = "; " + validValues(f.Words)
			}
			c.extraErrorf(n.at, "%s has no %s%s", n.title(), name, hint)
		}
	}
}

// inheritable reports whether blocks of schema to inherit k, which they do if k is a single block that they may also
// contain.
func inheritable(k *node, to *schema) bool {
	return k.Type == TypeBlock && to.blocks[k.Name()] == k.schema
}

// inherit copies attributes from the inheritable blocks of outer to those of n, unless n sets them.
func inherit(n, outer *node) {
	for _, from := range outer.children {
		if !inheritable(from, n.schema) {
			continue
		}
		to := n.child(from.Name())
		if to == nil {
			to = newNode(from.schema, "", from.at)
			n.children = append(n.children, to)
		}
		merged := maps.Clone(from.attrs)
		// These attributes are mutually exclusive.
		for a, b := range map[string]string{"attempts": "unlimited", "unlimited": "attempts"} {
			if to.has(a) && !to.has(b) {
				delete(merged, b)
			}
		}
		maps.Copy(merged, to.attrs)
		to.attrs = merged
	}
}

// adjustReschedule sets the defaults of a reschedule block that depend on its other attributes.
func adjustReschedule(n *node, batch bool) {
	if n == nil {
		return
	}
	unlimited, _ := n.attrs["unlimited"].value.(bool)
	if n.has("attempts") && !n.has("unlimited") {
		n.attrs["unlimited"] = attr{value: false, at: n.attrs["attempts"].at}
	} else if unlimited && !n.has("attempts") {
		n.attrs["attempts"] = attr{value: int64(0), at: n.attrs["unlimited"].at}
	}
	if f := n.str("delay_function"); batch && f != "" && f != "constant" && !n.has("max_delay") {
		if v, ok := n.schema.attrs["max_delay"].defaultValue(false); ok {
			n.attrs["max_delay"] = attr{value: v, at: n.attrs["delay_function"].at}
		}
	}
}

// implyRollback makes newer_images = "auto" imply auto_revert and fail_fast. update may be nil.
func implyRollback(update *node) {
	if update == nil || update.str("newer_images") != state.NewerImagesAuto {
		return
	}
	for _, name := range []string{"auto_revert", "fail_fast"} {
		update.attrs[name] = attr{value: true, at: update.attrs["newer_images"].at}
	}
}

// adjustMigrate makes the health timings of the migrate block default to those of the update block.
func adjustMigrate(g *node) {
	update, to := g.child("update"), g.child("migrate")
	if update == nil {
		return
	}
	for _, name := range []string{"min_healthy_time", "healthy_deadline"} {
		if !update.has(name) || to != nil && to.has(name) {
			continue
		}
		if to == nil {
			to = newNode(g.blocks["migrate"], "", update.at)
			g.children = append(g.children, to)
		}
		to.attrs[name] = update.attrs[name]
	}
}

// applyDefaults sets the defaults of n and its descendants, and adds the blocks that exist implicitly.
func applyDefaults(n *node, batch bool) {
	defaultAttrs(n, batch)
	for _, s := range n.implicit {
		if n.child(s.Name()) == nil {
			n.children = append(n.children, newNode(s, "", n.at))
		}
	}
	for _, k := range n.children {
		applyDefaults(k, batch)
	}
}

func defaultAttrs(n *node, batch bool) {
	for _, d := range n.defaults {
		a, set := n.attrs[d.field.Name()]
		if set && (d.field.Type != TypeString || a.value != "" || a.invalid) { // programs write "" for unset
			continue
		}
		v := d.service
		if batch {
			v = d.batch
		}
		if v != nil {
			n.attrs[d.field.Name()] = attr{value: v, at: n.at}
		}
	}
}

// defaultValue returns the converted default of the field, or false if it has none.
func (f *Field) defaultValue(batch bool) (any, bool) {
	text := f.Default
	if batch && f.Batch != "" {
		text = f.Batch
	}
	if text == "" || text == "the label" || text == "none" {
		return nil, false
	}
	var v any = text
	if f.Type == TypeList && json.Unmarshal([]byte(text), &v) != nil {
		return nil, false
	}
	v, err := f.convert(v)
	return v, err == nil
}
