package histories

import (
	"fmt"
	"strings"

	"github.com/drover-io/drover/jobspecs"
	"github.com/drover-io/drover/state"
)

const (
	namespace = "default"
	subject   = "app"   // the job that the properties are about
	rival     = "other" // an older job of the same priority, which competes for capacity
	mainGroup = "web"
	sideGroup = "side"
	unitMB    = 300 // the memory of one allocation
)

// shape is the part of the job that no event changes.
type shape struct {
	name   string
	count  int
	update string // attributes of the update block

	volume, staticPort, singleton bool
	system, periodic              bool
	migrates                      bool   // the task has a before_deploy command
	side                          string // the first image of a second group, if there is one

	pool       bool // the volume is a pool volume
	perSlot    bool // the group is ordered, and each slot has its own volume
	shared     bool // the file lets two versions write to the volume
	replicated bool // the volume fails over

	// events names the only events that happen to the job. If it is "", those are all that are not optional.
	events string

	spare, full []int // how many allocations fit on each node, with and without spare capacity
}

// hasSetting reports whether the user has written an attribute of the update block.
func (s *shape) hasSetting(name string) bool { return strings.Contains(s.update, name+" = true") }

func shapes() []shape { return append(generalShapes(), focusedShapes()...) }

func generalShapes() []shape {
	const revert, fast = "auto_revert = true\n", "auto_revert = true\nfail_fast = true\n"
	return []shape{
		{name: "one", count: 1, update: revert, spare: []int{2, 2}, full: []int{1, 0}},
		{name: "two", count: 2, spare: []int{2, 2}, full: []int{1, 1}},
		{name: "three", count: 3, update: revert, spare: []int{2, 2, 2}, full: []int{1, 1, 1}},
		{name: "volume", count: 1, update: fast, volume: true, spare: []int{2, 1}, full: []int{1, 1}},
		{
			name: "snapshots", count: 1, update: fast + "snapshot = [\"data\"]\nrevert_data = true", volume: true,
			pool: true, full: []int{1, 1},
		},
		{name: "port", count: 2, update: revert, staticPort: true, spare: []int{1, 1, 1}, full: []int{2, 2}},
		{name: "canary", count: 1, update: fast + "canary = 1\nauto_promote = true", spare: []int{2, 2}},
		{name: "manual-canary", count: 2, update: "canary = 1", spare: []int{2, 2}, full: []int{1, 1}},
		{name: "singleton", count: 1, singleton: true, spare: []int{1, 1}},
		{name: "database", count: 1, update: revert, singleton: true, volume: true, full: []int{1, 1}},
		{name: "recreate", count: 2, update: revert + "recreate = true", full: []int{1, 1}},
		{name: "no-deployment", count: 2, update: "max_parallel = 0", spare: []int{2, 1}},
		{name: "groups", count: 1, update: revert, side: imageGood, spare: []int{2, 2}},
		{name: "broken-group", count: 1, update: revert, side: imageCrashing, full: []int{1, 1}},
		{name: "together", count: 2, update: "fall_back_together = true", side: imageGood, spare: []int{2, 2}},
		{name: "system", count: 1, update: revert, system: true, spare: []int{2, 2}, full: []int{1, 1, 1}},
		{name: "periodic", count: 1, periodic: true, spare: []int{1, 1}},
	}
}

// focusedShapes returns the jobs that get only the events that concern their data, or their one weak spot.
func focusedShapes() []shape {
	const (
		releases = "update update-crashing update-failing update-unready "
		data     = releases + "crash power-cut stop start "
	)

	all := []shape{
		{name: "default", events: data + "update-unpreparable revert revert-data pause drain scale-to-0"},
		{name: "reachable", staticPort: true, events: data + "revert"},
		{name: "auto-revert", update: "auto_revert = true", staticPort: true, events: releases + "crash power-cut"},
		{name: "revert-data", update: "revert_data = true\nfail_fast = true", staticPort: true, events: data},
		{name: "start-first", update: "max_surge = 1", shared: true, events: releases + "crash revert-data"},
		{name: "ordered", count: 2, perSlot: true, events: "update update-crashing crash stop start pause drain"},
		{name: "failover", singleton: true, replicated: true, events: releases + "pause node-down node-up"},
	}
	for i := range all {
		s := &all[i]
		s.volume, s.pool = true, true
		s.count, s.spare = max(1, s.count), []int{2, 2}
	}

	return append(all,
		shape{name: "directory", count: 1, volume: true, spare: []int{2}, events: data + "pause scale-to-0"},
		shape{
			name: "migration", count: 1, migrates: true, spare: []int{5},
			events: "update update-crashing crash scale-to-0 scale-up stop start",
		},
		shape{
			name: "only-canary", count: 1, update: "canary = 1", spare: []int{2, 2},
			events: "update update-crashing update-unready wrong-constraint crash promote fail",
		},
		shape{
			name: "all-at-once", count: 1, update: "max_parallel = 0", full: []int{1, 1},
			events: "update update-too-large update-unpreparable crash force-drain node-down node-up",
		},
	)
}

// scenario is a shape on a cluster.
type scenario struct {
	shape
	id       string
	capacity []int
	isFull   bool

	// Caches of parsed jobs.
	jobs   map[file]*state.Job
	rivals map[int]*state.Job
}

func scenarios() (all []*scenario) {
	for _, s := range shapes() {
		if s.spare != nil {
			all = append(all, &scenario{shape: s, id: s.name + "/spare", capacity: s.spare})
		}
		if s.full != nil {
			all = append(all, &scenario{shape: s, id: s.name + "/full", capacity: s.full, isFull: true})
		}
	}

	for _, s := range all {
		s.jobs, s.rivals = map[file]*state.Job{}, map[int]*state.Job{}
	}
	return all
}

// The prefix of an image's name determines how its tasks behave.
const (
	imageGood     = "good"
	imageCrashing = "crashing" // starts, and exits before it is ready
	imageFailing  = "failing"  // exits once it has answered a client
	imageMissing  = "missing"  // cannot be pulled
)

// wrongPath is the path of a check that never passes.
const wrongPath = "/typo"

// file is the part of the job file that events change.
type file struct {
	image    string
	revision int
	side     string
	path     string // of the check
	count    int
	tooLarge bool // no node has the memory
	excluded bool // no node matches the constraint
}

func (f file) taggedImage() string { return fmt.Sprintf("%s:%d", f.image, f.revision) }

// works reports whether the file's allocations become healthy on a cluster without faults.
func (f file) works() bool {
	starts := f.image == imageGood && f.side != imageCrashing
	return starts && f.path != wrongPath && !f.tooLarge && !f.excluded
}

// job returns the parsed job file. The result is shared.
func (s *scenario) job(f file) *state.Job {
	if j := s.jobs[f]; j != nil {
		return j
	}

	var b strings.Builder
	fmt.Fprintf(&b, "job %q {\n", subject)
	switch {
	case s.system:
		b.WriteString("type = \"system\"\n")
	case s.periodic:
		b.WriteString("type = \"batch\"\nperiodic {\ncrons = [\"@daily\"]\nprohibit_overlap = true\n}\n")
	}
	if f.excluded {
		b.WriteString("constraint {\nattribute = \"${attr.kernel.name}\"\nvalue = \"linxu\"\n}\n")
	}

	b.WriteString(s.groupText(mainGroup, f))
	if f.side != "" {
		b.WriteString(s.groupText(sideGroup, file{image: f.side, revision: f.revision, path: "/health", count: 1}))
	}

	j := mustParse(b.String() + "}\n")
	s.jobs[f] = j
	return j
}

func (s *scenario) groupText(name string, f file) string {
	var b strings.Builder
	fmt.Fprintf(&b, "group %q {\ncount = %d\nrestart {\nattempts = 0\nmode = \"fail\"\n}\n", name, f.count)
	if s.singleton {
		b.WriteString("singleton = true\n")
	}

	extra, port, memory := "", "", unitMB
	if s.volume {
		b.WriteString(s.volumeText())
		extra = "volume_mount {\nvolume = \"data\"\ndestination = \"/data\"\n}\n"
	}
	if s.migrates {
		extra += "before_deploy { command = \"migrate\" }\n"
	}
	if s.staticPort {
		port = "static = 8080"
	}
	if f.tooLarge {
		memory *= 10
	}

	if s.periodic {
		b.WriteString("reschedule {\nattempts = 0\nunlimited = false\n}\n")
	} else {
		fmt.Fprintf(&b, "update {\nmin_healthy_time = %q\nhealthy_deadline = %q\nprogress_deadline = %q\n%s\n}\n",
			stepTime, healthyDeadline, progressDeadline, s.update)
		fmt.Fprintf(&b, "network {\nmode = \"host\"\nport \"http\" { %s }\n}\n", port)
		fmt.Fprintf(&b, "service {\nname = %q\nport = \"http\"\ncheck {\ntype = \"http\"\npath = %q\n"+
			"interval = \"2s\"\ntimeout = \"1s\"\n}\n}\n", name, f.path)
	}

	b.WriteString(taskText(f.taggedImage(), memory, extra))
	return b.String() + "}\n"
}

func (s *scenario) volumeText() string {
	text := "volume \"data\" {\nsource = \"data\"\n"
	if s.pool {
		text += "capacity = \"100MiB\"\n"
	}

	switch {
	case s.perSlot:
		return "ordered = true\n" + text + "per_alloc = true\n}\n"
	case s.shared:
		text += "access_mode = \"single-node-multi-writer\"\n"
	case s.replicated:
		text += "replicas = 1\nfailover_after = \"10s\"\nmax_loss = \"24h\"\n"
	}
	return text + "}\n"
}

func taskText(image string, memoryMB int, extra string) string {
	return fmt.Sprintf("task \"main\" {\ndriver = \"docker\"\nconfig { image = %q }\nresources { memory = %d }\n%s}\n",
		image, memoryMB, extra)
}

// rivalJob returns the competing job with the given count.
func (s *scenario) rivalJob(count int) *state.Job {
	if j := s.rivals[count]; j != nil {
		return j
	}

	j := mustParse(fmt.Sprintf("job %q {\ngroup \"all\" {\ncount = %d\nupdate { max_parallel = 0 }\n%s}\n}\n",
		rival, count, taskText(imageGood+":0", unitMB, "")))
	s.rivals[count] = j
	return j
}

func mustParse(text string) *state.Job {
	j, diags := jobspecs.Parse(jobspecs.Source{Data: []byte(text)}, jobspecs.Inputs{})
	if j == nil {
		panic(fmt.Sprintf("%v in:\n%s", diags, text))
	}
	return j
}

// program is what an allocation runs.
type program struct {
	image    string // with its revision
	path     string
	memoryMB int
}

func programOf(g *state.TaskGroup) program {
	p := program{image: g.Tasks[0].Config["image"].(string), memoryMB: g.Tasks[0].Resources.MemoryMB}
	if len(g.Services) > 0 {
		p.path = g.Services[0].Checks[0].Path
	}
	return p
}

func (p program) is(image string) bool { return strings.HasPrefix(p.image, image) }

func (p program) works() bool { return p.is(imageGood) && p.path != wrongPath && p.memoryMB == unitMB }
