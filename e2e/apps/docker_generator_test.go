package apps

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"
)

const (
	composeEditCount = 5

	// A sequence publishes ports from firstPort on, below the ones that either platform assigns.
	firstPort, portsPerSequence, portRanges = 10000, 40, 200
)

// revision is a Compose project after an edit.
type revision struct {
	kind, do string // what was edited, and how
	project  string
	service  string // that was edited, if any

	files      map[string]string
	containers map[string]string   // the container name of each PROJECT/SERVICE
	names      map[string][]string // the services that have each name
	networks   map[string][]string // of each PROJECT/SERVICE
	ports      []int
	builds     map[string]int // that the registry has for each tag in use
	pull       bool
}

// property is something that a service has several of, each with a key and a value.
type property struct {
	kind  string
	keys  []string
	verbs []string
}

func properties() []property {
	all := []string{"add", "change", "rename", "remove"}
	return []property{
		{"variable", []string{"APP_LEVEL", "APP_COLOR", "APP_PASSWORD"}, all},
		{"env_file value", []string{"APP_REGION", "APP_SIZE", "APP_TOKEN"}, all},
		{"argument", []string{"APP_FLAG", "APP_MODE"}, all},
		{"port", []string{"first", "second"}, []string{"add", "change", "remove"}},
		{"volume", []string{"files", "state", "logs"}, all},
		{"network", []string{"shared", "default", "back"}, []string{"add", "rename", "remove"}},
		{"alias", []string{"api", "db", "cache"}, all},
		{"container_name", []string{"name"}, []string{"add", "change", "remove"}},
		{"mounted file", []string{"app.conf", "site.conf"}, all},
	}
}

type composeService struct {
	id      int // survives a rename
	image   string
	version int
	restart string
	has     map[string]map[string]int // by kind and key
}

type composeProject struct {
	name     string
	services map[string]*composeService
	unused   []string       // service names; Drover may give a name that returns its old VOLUME
	envFile  map[string]int // which some services share
	builds   map[string]int // by tag
}

// editor generates the revisions of a sequence. The names in one project are also used in the other.
type editor struct {
	*rand.Rand
	seed, values, ports int
}

func sequenceName(seed int) string { return fmt.Sprint("seed-", seed) }

func oneOf[T any](e *editor, items []T) T { return items[e.IntN(len(items))] }

func sortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }

// generateEdits creates two projects, edits them, and applies both once more without a change.
func generateEdits(seed int) (all []revision) {
	e := &editor{Rand: rand.New(rand.NewPCG(uint64(seed), 0)), seed: seed}
	var both []*composeProject
	for _, names := range [][2]string{{"shop", "db"}, {"blog", "cache"}} {
		p := &composeProject{name: sequenceName(seed) + "-" + names[0], services: map[string]*composeService{},
			unused:  []string{"web", names[1], "worker", "queue", "mail", "cron", "search", "admin"},
			envFile: map[string]int{"APP_SIZE": 0}, builds: map[string]int{}}
		for range 2 + e.IntN(2) {
			e.addService(p)
		}
		both, all = append(both, p), append(all, e.render(p, revision{kind: "project", do: "create"}))
	}

	// A tag that moves early shows whether the later edits keep the images.
	early := oneOf(e, both)
	if seed%2 == 0 {
		all = append(all, e.render(early, early.moveTag(oneOf(e, sortedKeys(early.services)), false)))
	}
	for len(all) < len(both)+composeEditCount {
		p := oneOf(e, both)
		if r, ok := e.edit(p); ok {
			all = append(all, e.render(p, r))
		}
	}

	for _, p := range both {
		all = append(all, e.render(p, revision{kind: "project", do: "apply the unchanged"}))
	}
	return all
}

func (e *editor) value(kind string) int {
	if kind == "port" {
		e.ports++
		return firstPort + e.seed%portRanges*portsPerSequence + e.ports
	}
	e.values++
	return e.values
}

func (p *composeProject) takeName() (name string) {
	name, p.unused = p.unused[0], p.unused[1:]
	return name
}

func (e *editor) addService(p *composeProject) string {
	s := &composeService{id: e.value("service"), image: oneOf(e, []string{"plain", "volume"}), version: 1,
		restart: oneOf(e, []string{"no", "always", "unless-stopped"}), has: map[string]map[string]int{}}
	name := p.takeName()
	p.services[name] = s

	for _, prop := range properties() {
		s.has[prop.kind] = map[string]int{}
		if e.IntN(5) < 2 {
			e.editProperty(s, prop, "add")
		}
	}

	s.has["env_file value"] = nil
	if e.IntN(2) == 0 {
		s.has["env_file value"] = p.envFile
	}
	if e.IntN(2) == 0 {
		s.has["network"] = map[string]int{"default": 0, "shared": 0}
	}
	return name
}

// edit reports false, without a change, if the edit that it has chosen does not apply to the project.
func (e *editor) edit(p *composeProject) (revision, bool) {
	name := oneOf(e, sortedKeys(p.services))
	s := p.services[name]
	r := revision{kind: "service", service: name}

	switch choice := e.IntN(90); {
	case choice < 3:
		r.do, r.service = "add", e.addService(p)
	case choice < 7:
		r.do, r.service = "rename "+name+" to", p.takeName()
		p.services[r.service] = s
		delete(p.services, name)
	case choice < 9 && len(p.services) > 1:
		r.do = "remove"
		delete(p.services, name)
	case choice < 11:
		r.kind, r.do, s.version = "image", "change", 3-s.version
	case choice < 16:
		r = p.moveTag(name, choice >= 14)
	case choice < 24: // these edits are the likeliest to move a service
		r.kind = oneOf(e, []string{"port", "volume"})
		at := slices.IndexFunc(properties(), func(prop property) bool { return prop.kind == r.kind })
		r.do = e.editProperty(s, properties()[at], "add")
	default:
		prop := oneOf(e, properties())
		r.kind, r.do = prop.kind, e.editProperty(s, prop, oneOf(e, prop.verbs))
	}
	return r, r.do != ""
}

func (p *composeProject) moveTag(service string, pull bool) revision {
	p.builds[p.tag(p.services[service])]++
	return revision{kind: "tag", do: "move" + when(pull, " and pull"), service: service, pull: pull}
}

// editProperty describes the edit, or returns "" if there is nothing to apply the verb to.
func (e *editor) editProperty(s *composeService, prop property, verb string) string {
	values := s.has[prop.kind]
	free := slices.DeleteFunc(slices.Clone(prop.keys), func(key string) bool {
		_, taken := values[key]
		return taken
	})
	takes, gives := verb != "add", verb == "add" || verb == "rename"
	if values == nil || (takes && len(values) == 0) || (gives && len(free) == 0) {
		return ""
	}

	if verb == "add" {
		key := oneOf(e, free)
		values[key] = e.value(prop.kind)
		return "add " + key + " as"
	}

	key := oneOf(e, sortedKeys(values))
	switch verb {
	case "change":
		values[key] = e.value(prop.kind)
	case "rename":
		other := oneOf(e, free)
		values[other] = values[key]
		delete(values, key)
		return "rename " + key + " to " + other + " as"
	case "remove":
		delete(values, key)
	}
	return verb + " " + key + " as"
}

// tag is the project's own, because Docker's projects share one build of each tag and Drover's do not.
func (p *composeProject) tag(s *composeService) string {
	return fmt.Sprintf("%s-%s-%d", p.name, s.image, s.version)
}

func (p *composeProject) containerName(service string) string {
	if n, ok := p.services[service].has["container_name"]["name"]; ok {
		return fmt.Sprintf("%s_box%d", p.name, n)
	}
	return p.name + "-" + service + "-1"
}

func (p *composeProject) names() map[string][]string {
	owners := map[string][]string{}
	for _, name := range sortedKeys(p.services) {
		for _, alias := range append(sortedKeys(p.services[name].has["alias"]), name, p.containerName(name)) {
			owners[alias] = slices.Compact(append(owners[alias], p.name+"/"+name))
		}
	}
	return owners
}

func assignments(values map[string]int) (list []string) {
	for _, key := range sortedKeys(values) {
		list = append(list, fmt.Sprintf("%s=value-%d", key, values[key]))
	}
	return list
}

// render completes a revision with the present state of the project.
func (e *editor) render(p *composeProject, r revision) revision {
	r.project, r.names = p.name, p.names()
	r.containers, r.builds, r.networks = map[string]string{}, map[string]int{}, map[string][]string{}
	r.files = map[string]string{"app.env": strings.Join(assignments(p.envFile), "\n") + "\n"}

	services, volumes, networks := map[string]any{}, map[string]any{}, map[string]any{}
	for _, name := range sortedKeys(p.services) {
		s := p.services[name]
		services[name] = e.renderService(p, name, &r)
		for volume := range s.has["volume"] {
			volumes[volume] = nil
		}
		for network := range s.has["network"] {
			networks[network] = nil
		}
		r.containers[p.name+"/"+name], r.builds[p.tag(s)] = p.containerName(name), p.builds[p.tag(s)]
	}
	if _, used := networks["shared"]; used {
		networks["shared"] = map[string]any{"external": true, "name": sequenceName(e.seed)}
	}

	file := map[string]any{"services": services, "volumes": volumes, "networks": networks}
	text, _ := json.Marshal(file) // plain data
	r.files["compose.yml"] = string(text)
	return r
}

// renderService also adds the service's files and ports to the revision.
func (e *editor) renderService(p *composeProject, name string, r *revision) map[string]any {
	s := p.services[name]
	ports, mounts := []string{}, []string{}
	for _, port := range slices.Sorted(maps.Values(s.has["port"])) {
		ports, r.ports = append(ports, fmt.Sprint(port, ":8080")), append(r.ports, port)
	}
	for _, volume := range sortedKeys(s.has["volume"]) {
		mounts = append(mounts, fmt.Sprintf("%s:/data/%d", volume, s.has["volume"][volume]))
	}
	for _, file := range sortedKeys(s.has["mounted file"]) {
		source := fmt.Sprintf("%d-%s", s.id, file)
		r.files[source] = fmt.Sprintln("setting", s.has["mounted file"][file])
		mounts = append(mounts, "./"+source+":/etc/app/"+file+":ro")
	}

	joined := sortedKeys(s.has["network"])
	if len(joined) == 0 {
		joined = []string{"default"}
	}
	r.networks[p.name+"/"+name] = joined
	networks := map[string]map[string][]string{}
	for _, network := range joined {
		networks[network] = map[string][]string{}
	}
	for _, alias := range sortedKeys(s.has["alias"]) {
		network := networks[joined[s.has["alias"][alias]%len(joined)]]
		network["aliases"] = append(network["aliases"], alias)
	}

	service := map[string]any{"image": "REGISTRY/app:" + p.tag(s), "restart": s.restart, "ports": ports,
		"volumes": mounts, "networks": networks,
		"environment": append(assignments(s.has["variable"]), "NAMESPACE="+sequenceName(e.seed)),
		"command":     append(assignments(s.has["argument"]), "observer", "serve", p.name+"/"+name)}
	if s.has["env_file value"] != nil {
		service["env_file"] = "app.env"
	}
	if len(s.has["container_name"]) > 0 {
		service["container_name"] = p.containerName(name)
	}
	return service
}

func (r revision) String() string {
	if r.service == "" {
		return r.do + " " + r.kind + " " + r.project
	}
	return r.do + " " + r.kind + when(r.kind != "service", " of") + " " + r.project + "/" + r.service
}

func TestComposeSequencesRepeatAndCoverAllEdits(t *testing.T) {
	edits := map[string]int{}
	for seed := 1; seed <= composeSequences; seed++ {
		revisions := generateEdits(seed)
		if !reflect.DeepEqual(revisions, generateEdits(seed)) {
			t.Errorf("seed %d gives different sequences", seed)
		}
		for _, r := range revisions {
			edits[r.kind]++
			edits[strings.Fields(r.do)[0]]++
		}
	}

	want := []string{"add", "change", "rename", "remove", "move", "service", "image"}
	for _, prop := range properties() {
		want = append(want, prop.kind)
	}
	for _, edit := range want {
		if edits[edit] < 4 {
			t.Errorf("too few edits of the kind %q: %v", edit, edits)
		}
	}
}
