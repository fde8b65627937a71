package jobspecs

import (
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/drover-io/drover/internal/values"
	"github.com/drover-io/drover/state"
	version "github.com/hashicorp/go-version"
)

// shape brings the tree of a job into the one form that a state.Job has: second spellings, inheritance, defaults. Both
// readers' trees go through it.
func (c *collector) shape(job *node) {
	if !job.has("id") {
		job.attrs["id"] = attr{value: job.label, at: job.at}
	}
	id := job.attrs["id"]
	if c.byHand && strings.Contains(job.str("id"), "${") {
		c.errorf(id.at, "the job's ID must be known while the file is read, as a variable of the file is: ${var.NAME}")
	}
	if a := job.attrs["name"]; !job.has("name") || a.value == "" && !a.bad {
		job.attrs["name"] = attr{value: job.label, at: job.at}
	}
	c.wrapTasks(job)
	c.placement(job)
	groups := job.all("group")
	for _, g := range groups {
		c.oldPorts(g)
		defaultNetworks(g)
		hostWithoutContainers(g)
		c.oldDisconnect(g)
		c.scaling(g)
		inherit(g, job)
		c.migrateDisk(g)
		c.placement(g)
		for _, t := range g.all("task") {
			inherit(t, g)
			c.placement(t)
			c.secretFiles(t, job, g)
			c.templates(t)
		}
		g.drop("secret")
	}
	job.drop("secret")
	c.services(job, groups)
	// groups have it now
	job.kids = slices.DeleteFunc(job.kids, func(k *node) bool { return handsDown(k, job.blocks["group"]) })
	system := job.str("type") == state.JobTypeSystem
	batch := state.RunsToEnd(job.str("type"))
	for _, g := range groups {
		adjustReschedule(g.kid("reschedule"), batch)
		if !batch {
			stagger(g, system)
		}
		if system {
			c.noMigrate(g)
		} else {
			adjustMigrate(g)
		}
	}
	defaults(job, batch)
	for _, k := range job.kids {
		complete(k, batch)
		if system {
			k.drop("migrate")
		}
	}
	c.counts(job, groups)
}

// wrapTasks gives every task directly under the job a group of its own name.
func (c *collector) wrapTasks(job *node) {
	tasks := job.all("task")
	job.drop("task")
	for _, t := range tasks {
		g := newNode(job.blocks["group"], t.label, t.at)
		g.kids = []*node{t}
		c.adopt(job, g)
	}
}

// scaling takes the count from the limits for an autoscaler where the group has none.
func (c *collector) scaling(g *node) {
	s := g.kid("scaling")
	if s == nil {
		return
	}
	if s.has("min") && !g.has("count") {
		g.attrs["count"] = s.attrs["min"]
	}
	if c.byHand {
		c.warnf(s.at, "scaling is ignored: nothing changes the count by itself; `drover job scale` does")
	}
	g.drop("scaling")
}

// migrateDisk makes ephemeral_disk.migrate imply sticky. A group that starts new allocations beside the old ones cannot
// hand its data over. Such a job is accepted without migrate, with a warning.
func (c *collector) migrateDisk(g *node) {
	d := g.kid("ephemeral_disk")
	if d == nil || d.attrs["migrate"].value != true || d.attrs["sticky"].value == true || d.attrs["sticky"].bad {
		return
	}
	for _, name := range []string{"canary", "max_surge"} {
		if u := g.kid("update"); u != nil && u.has(name) && fmt.Sprint(u.attrs[name].value) != "0" {
			c.warnf(d.attrs["migrate"].at, "ephemeral_disk.migrate has no effect with update.%s: the data is still in "+
				"use when a new allocation starts; remove %[1]s to keep the data", name)
			delete(d.attrs, "migrate")
			return
		}
	}
	d.attrs["sticky"] = d.attrs["migrate"]
}

// counts refuses what is missing or too much, before a large job is built.
func (c *collector) counts(job *node, groups []*node) {
	if len(groups) == 0 && !job.lost {
		c.also(job.at, "%s has no group and no task", job.title())
	}
	if len(groups) > MaxGroups {
		c.errorf(groups[MaxGroups].at, "%s has %d groups; the limit is %d", job.title(), len(groups), MaxGroups)
	}
	for _, g := range groups {
		tasks := g.all("task")
		if len(tasks) == 0 && !g.lost {
			c.also(g.at, "%s has no task", g.title())
		}
		if len(tasks) > MaxTasks {
			c.errorf(tasks[MaxTasks].at, "%s has %d tasks; the limit is %d", g.title(), len(tasks), MaxTasks)
		}
		for _, t := range tasks {
			c.required(t)
		}
	}
}

func (c *collector) required(n *node) {
	for _, name := range n.names {
		if f := n.schema.attrs[name]; f != nil && f.Required && !n.has(name) {
			hint := ""
			if f.Words != nil {
				hint = "; " + oneOf(f.Words)
			}
			c.also(n.at, "%s has no %s%s", n.title(), name, hint)
		}
	}
}

// handsDown reports whether a block is one that the blocks of another schema inherit: it may stand there too, and only
// once.
func handsDown(k *node, to *schema) bool {
	return k.Type == TypeBlock && to.blocks[k.Name()] == k.schema
}

// inherit gives n's blocks every attribute that only the same blocks around it have.
func inherit(n, outer *node) {
	for _, from := range outer.kids {
		if !handsDown(from, n.schema) {
			continue
		}
		to := n.kid(from.Name())
		if to == nil {
			to = newNode(from.schema, "", from.at)
			n.kids = append(n.kids, to)
		}
		merged := maps.Clone(from.attrs)
		// they exclude each other
		for a, b := range map[string]string{"attempts": "unlimited", "unlimited": "attempts"} {
			if to.has(a) && !to.has(b) {
				delete(merged, b)
			}
		}
		maps.Copy(merged, to.attrs)
		to.attrs = merged
	}
}

// adjustReschedule settles what one attribute of the policy means for the defaults of others.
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
		if v, ok := n.schema.attrs["max_delay"].fallback(false); ok {
			n.attrs["max_delay"] = attr{value: v, at: n.attrs["delay_function"].at}
		}
	}
}

// adjustMigrate has an allocation that is moved be healthy as soon as one that is updated, unless the job says more.
func adjustMigrate(g *node) {
	update, to := g.kid("update"), g.kid("migrate")
	if update == nil {
		return
	}
	for _, name := range []string{"min_healthy_time", "healthy_deadline"} {
		if !update.has(name) || to != nil && to.has(name) {
			continue
		}
		if to == nil {
			to = newNode(g.blocks["migrate"], "", update.at)
			g.kids = append(g.kids, to)
		}
		to.attrs[name] = update.attrs[name]
	}
}

// complete gives n and everything below it the defaults, and makes the blocks that are there whether written or not.
func complete(n *node, batch bool) {
	defaults(n, batch)
	for _, name := range n.names {
		s := n.blocks[name]
		if s != nil && s.Type == TypeBlock && !s.List && s.Status == Works && s.Default != "none" &&
			n.kid(name) == nil {
			n.kids = append(n.kids, newNode(s, "", n.at))
		}
	}
	for _, k := range n.kids {
		complete(k, batch)
	}
}

func defaults(n *node, batch bool) {
	for name, f := range n.schema.attrs {
		a := n.attrs[name]
		unset := !n.has(name) || f.Type == TypeString && a.value == "" && !a.bad // "" is how programs write it
		if !unset || f.JSONOnly() || f.Status != Works {
			continue
		}
		if v, ok := f.fallback(batch); ok {
			n.attrs[name] = attr{value: v, at: n.at}
		}
	}
}

// fallback returns the default, converted; false when there is none.
func (f *Field) fallback(batch bool) (any, bool) {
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

// conditions brings every constraint and affinity of n to attribute, operator and value, and drops constraints that
// restrict nothing.
func (c *collector) conditions(n *node) {
	n.kids = slices.DeleteFunc(n.kids, func(k *node) bool {
		return (k.Name() == "constraint" || k.Name() == "affinity") && !c.condition(k, n)
	})
}

// shorthands are the operators that may be written as attributes that hold the value.
func shorthands() []string {
	return []string{"regexp", "version", "semver", "set_contains", "set_contains_any"}
}

// condition reports whether the constraint or affinity stays. A bad one stays, so that nothing else is said of it.
func (c *collector) condition(k, parent *node) bool {
	for _, a := range k.attrs {
		if a.bad {
			return true
		}
	}
	var used []string
	for _, name := range append(shorthands(), "distinct_hosts", "distinct_property") {
		if k.has(name) {
			used = append(used, name)
		}
	}
	if len(used) > 1 || len(used) == 1 && k.has("operator") {
		c.errorf(k.attrs[used[0]].at, "%s is an operator already; write one operator per %s", used[0], k.Name())
		return true
	}
	if len(used) == 1 && !c.expandShorthand(k, used[0]) {
		return false
	}
	canonicalOperator(k)
	if hosts := k.str("operator") == "distinct_hosts"; hosts && k.str("value") == "false" {
		return false
	}
	c.checkCondition(k, parent)
	return true
}

// expandShorthand writes a shorthand out. It is false for distinct_hosts = false.
func (c *collector) expandShorthand(k *node, name string) bool {
	a := k.attrs[name]
	delete(k.attrs, name)
	target := "value"
	switch name {
	case "distinct_hosts":
		if a.value == false {
			return false
		}
		a.value = "true"
	case "distinct_property":
		target = "attribute"
	}
	if k.has(target) {
		c.errorf(a.at, "%s sets the %s already; remove the %s", name, target, target)
	}
	k.attrs["operator"] = attr{value: name, at: a.at}
	k.attrs[target] = a
	return true
}

func canonicalOperator(k *node) {
	op := k.attrs["operator"]
	if !k.has("operator") {
		op = attr{value: "=", at: k.at}
	}
	switch op.value {
	case "==", "is":
		op.value = "="
	case "not":
		op.value = "!="
	case "set_contains_all":
		op.value = "set_contains"
	}
	k.attrs["operator"] = op
}

// checkCondition says what is wrong with a constraint or an affinity at the place of it. state.Job.Validate has the
// same rules for jobs that come another way.
func (c *collector) checkCondition(k, parent *node) {
	op, value := k.str("operator"), k.str("value")
	distinct := strings.HasPrefix(op, "distinct_")
	if weight := k.attrs["weight"]; weight.value == int64(0) {
		c.errorf(weight.at, "a weight of 0 has no effect; write 1 to 100, or -100 to -1 to avoid matching nodes")
	}
	switch {
	case distinct && (parent.Name() == "task" || parent.Name() == "device"):
		c.errorf(k.attrs["operator"].at, "%s belongs to a job or a group, not to a %s", op, parent.Name())
	case op == "distinct_hosts":
	case k.str("attribute") == "":
		c.errorf(k.at, "the %s has no attribute", k.Name())
	case op == "is_set" || op == "is_not_set":
	case !k.has("value") && !distinct || value == "" && strings.HasPrefix(op, "set_"):
		c.errorf(k.at, "the %s has no value", k.Name())
	case !strings.Contains(value, "${"): // otherwise known on the node only
		if problem := checkOperand(op, value); problem != "" {
			c.errorf(k.attrs["value"].at, "%s", problem)
		}
	}
}

// checkOperand says what is wrong with the value of a constraint, if anything.
func checkOperand(op, value string) string {
	switch op {
	case "distinct_property":
		if n, err := strconv.Atoi(value); value != "" && (err != nil || n < 1) {
			return fmt.Sprintf("distinct_property needs a number of at least 1, not %q", values.Short(value))
		}
	case "version", "semver":
		if _, err := version.NewConstraint(value); err != nil {
			return fmt.Sprintf(`%q is not a version constraint such as ">= 1.2, < 2"`, values.Short(value))
		}
	case "regexp":
		if len(value) > MaxRegexpPattern {
			return fmt.Sprintf("the regular expression has %d bytes; the limit is %d", len(value), MaxRegexpPattern)
		}
		if _, err := regexp.Compile(value); err != nil {
			return fmt.Sprintf("this is not a regular expression: %v", err)
		}
	}
	return ""
}
