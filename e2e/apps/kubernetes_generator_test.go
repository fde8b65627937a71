package apps

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
)

const editsPerSequence = 4

// generator makes an application and edits it. It knows which objects exist, and so what to ask, but not the answers.
type generator struct {
	*rand.Rand
	serial, nodePort int

	app     map[string]object // the user's files
	applied map[string]object // and not pruned since
	input   manifests         // of the last step
	asked   map[string]bool   // the queries of all steps
	steps   []step
}

func generate(seed int) []step {
	g := &generator{Rand: rand.New(rand.NewPCG(uint64(seed), 0)), nodePort: 30100 + seed%250*10,
		app: map[string]object{}, applied: map[string]object{}, asked: map[string]bool{}}
	for _, kind := range []string{"ConfigMap", "Secret", "Deployment", pick(g, "StatefulSet", "Job"), "Service",
		pick(g, "Service", "Ingress"), pick(g, "Ingress", "Job", "PodDisruptionBudget")} {
		g.add(kind)
	}
	g.emit("create", false, "")

	for len(g.steps) <= editsPerSequence {
		g.edit(g.app[g.choose()], g.IntN(2) == 0)
	}
	g.emit("apply again", true, "")
	return g.steps
}

func pick[T any](g *generator, values ...T) T { return values[g.IntN(len(values))] }

// choose returns an object of one of the kinds, or of any kind. It returns "" if there is none.
func (g *generator) choose(kinds ...string) string {
	ids := slices.DeleteFunc(slices.Sorted(maps.Keys(g.app)), func(id string) bool {
		return len(kinds) > 0 && !slices.Contains(kinds, g.app[id].kind)
	})
	if len(ids) == 0 {
		return ""
	}
	return pick(g, ids...)
}

func (g *generator) edit(o object, prune bool) {
	switch pick(g, "add", "change", "change", "change", "rename", "leave out", "leave out") {
	case "add":
		kind := pick(g, "Deployment", "StatefulSet", "Job", "Service", "Ingress", "PodDisruptionBudget", "Secret",
			"ConfigMap")
		g.emit("add "+g.add(kind), prune, "")
	case "change":
		g.emit("change the "+g.change(o)+" of "+o.id(), prune, "")
	case "rename":
		g.emit("rename "+o.id()+" to "+g.rename(o), prune, "")
		if !prune && g.IntN(2) == 0 {
			g.emit("apply again", true, "")
		}
	case "leave out":
		others := slices.Collect(maps.Values(g.app))
		if !slices.ContainsFunc(others, func(other object) bool { return other.serves() && other != o }) {
			return // Services need a workload
		}
		if prune {
			g.remove(o.id())
		}
		g.emit("leave out "+o.id(), prune, o.id())
	}
}

// identify gives an object a new name, and a new node port or path, which no two objects can share.
func (g *generator) identify(o *object) {
	g.serial++
	o.name, o.path = fmt.Sprint(strings.ToLower(o.kind[:3]), g.serial), fmt.Sprintf("/p%02d", g.serial)
	if o.nodePort != 0 {
		g.nodePort++
		o.nodePort = g.nodePort
	}
}

func (g *generator) add(kind string) string {
	o := object{kind: kind}
	switch kind {
	case "ConfigMap", "Secret":
	case "Ingress":
		if o.target = g.choose("Service"); o.target == "" {
			return g.add("Service")
		}
	case "PodDisruptionBudget":
		o.target = g.choose("Deployment", "StatefulSet")
	case "Service":
		o.target, o.port = g.choose("Deployment", "StatefulSet"), pick(g, 80, 8080)
		o.nodePort = pick(g, 0, 0, 1)
		o.headless = o.nodePort == 0 && g.IntN(3) == 0
	default:
		g.configure(&o)
		o.security = pick(g, "", "fsGroup: 2000", "runAsUser: 1000, runAsGroup: 1000, fsGroup: 2000")
		o.hasClaim = kind == "StatefulSet" && g.IntN(2) == 0
		o.recreate = kind == "Deployment" && g.IntN(4) == 0
	}
	if o.serves() {
		o.replicas = pick(g, 0, 1, 1, 1, 2)
	}

	g.identify(&o)
	g.app[o.id()] = o
	return o.id()
}

func (g *generator) configure(o *object) {
	o.config, o.configUse = when(g.IntN(4) > 0, g.choose("ConfigMap")), use(g.IntN(int(allInFiles)+1))
	o.secret, o.secretUse = when(g.IntN(4) > 0, g.choose("Secret")), use(g.IntN(int(allInFiles)+1))
}

func (g *generator) change(o object) (part string) {
	parts := []string{"value", "unused part"}
	switch o.kind {
	case "Service":
		parts = []string{"port", "selector"}
	case "Ingress":
		parts = []string{"path", "backend"}
	case "Job":
		parts = append(parts, "checksum", "sources")
	case "Deployment", "StatefulSet":
		parts = append(parts, "checksum", "sources", "replicas")
	}

	switch part = pick(g, parts...); part {
	case "value":
		o.version++
	case "unused part":
		o.unused++
	case "port":
		o.port++
	case "selector":
		o.target = g.choose("Deployment", "StatefulSet")
	case "path":
		o.path = "/new" + o.path
	case "backend":
		o.target = g.choose("Service")
	case "checksum":
		o.checksum++
	case "sources":
		g.configure(&o)
	case "replicas":
		o.replicas = 3 - max(o.replicas, 1)
	}

	if o == g.app[o.id()] {
		return g.change(o)
	}
	g.app[o.id()] = o
	return part
}

func (g *generator) rename(o object) string {
	old := o.id()
	delete(g.app, old)
	g.identify(&o)
	g.app[o.id()] = o
	g.redirect(old, o.id())
	return o.id()
}

// remove removes an object, the objects that exist only for it, and the references to it.
func (g *generator) remove(id string) {
	delete(g.app, id)
	for _, o := range g.app {
		if o.target == id {
			g.remove(o.id())
		}
	}
	g.redirect(id, "")
}

func (g *generator) redirect(from, to string) {
	for id, o := range g.app {
		for _, reference := range []*string{&o.target, &o.config, &o.secret} {
			if *reference == from {
				*reference = to
			}
		}
		g.app[id] = o
	}
}

// emit adds a step that applies all objects except leftOut.
func (g *generator) emit(what string, prune bool, leftOut string) {
	st := step{Do: what + when(prune, " and prune"), Prune: prune, Put: manifests{}, Reloads: g.reloads()}
	input := manifests{}
	for id, o := range g.app {
		input[id] = o.manifest()
		if input[id] != g.input[id] {
			st.Put[id] = input[id]
		}
	}
	delete(input, leftOut)
	delete(st.Put, leftOut)
	st.Omit = slices.DeleteFunc(slices.Sorted(maps.Keys(g.input)), func(id string) bool { return input[id] != "" })

	if prune {
		clear(g.applied)
	}
	maps.Copy(g.applied, g.app)
	st.Observe = g.queries()
	g.input, g.steps = input, append(g.steps, st)
}

func (g *generator) reloads() map[string][]string {
	reloads := map[string][]string{}
	for _, id := range slices.Sorted(maps.Keys(g.applied)) {
		o := g.applied[id]
		for source, how := range map[string]use{o.config: o.configUse, o.secret: o.secretUse} {
			before := g.applied[source]
			after, exists := g.app[source]
			otherKeyChanged := how >= allInEnv && after.unused != before.unused
			changed := after.version != before.version || otherKeyChanged
			if o.serves() && exists && changed {
				reloads[source] = append(reloads[source], id)
			}
		}
	}
	return reloads
}

// queries asks about each object that exists, and checks that former names, node ports and routes are gone.
func (g *generator) queries() map[string]string {
	queries := map[string]string{}
	for _, o := range g.applied {
		for _, query := range o.queries() {
			queries[query], g.asked[query] = query, true
		}
	}

	// A former port of a cluster IP is not checked, because Kubernetes does not respond there.
	for query := range g.asked {
		definite := strings.Contains(query, " dns ") || strings.Contains(query, "<node>")
		if queries[query] == "" && definite {
			queries[query] = strings.Replace(query, "client", "client absent", 1)
		}
	}
	return queries
}
