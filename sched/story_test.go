package sched

import (
	"bytes"
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/nodes"
	"github.com/drover-io/drover/state"
)

var rewrite = flag.Bool("rewrite", false, "update the story files with the current output")

// TestStories runs the scripts in testdata/*.txt. A line that starts with "> " is the expected output of the command
// above it. `go test ./sched -run Stories -rewrite` updates the expected output.
func TestStories(t *testing.T) {
	files, err := filepath.Glob("testdata/*.txt")
	if err != nil || len(files) == 0 {
		t.Fatalf("no stories: %v", err)
	}
	for _, file := range files {
		t.Run(strings.TrimSuffix(filepath.Base(file), ".txt"), func(t *testing.T) {
			want, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			got := (&story{t: t}).play(string(want))
			if *rewrite {
				if err := os.WriteFile(file, got, 0o644); err != nil {
					t.Fatal(err)
				}
				return
			}
			if !bytes.Equal(got, want) {
				t.Errorf("output differs (update with -rewrite):\n%s", got)
			}
			checkStopCauses(t, string(want))
		})
	}
}

// checkStopCauses checks that a story makes the same decisions if the descriptions of its stops are reworded, and if
// its stops have no codes, as in older rows.
func checkStopCauses(t *testing.T, want string) {
	if !strings.Contains(want, "> stop ") {
		return
	}

	const marker = "(reworded) "
	for name, edit := range map[string]func(*state.StopRef){
		"without codes": func(r *state.StopRef) { r.Cause = state.StopCause{} },
		"reworded": func(r *state.StopRef) {
			if r.Description != "" {
				r.Description = marker + r.Description
			}
		},
	} {
		got := (&story{t: t, editStop: edit}).play(want)
		if strings.ReplaceAll(string(got), marker, "") != want {
			t.Errorf("%s: output differs:\n%s", name, got)
		}
	}
}

// story holds the state of a running script.
type story struct {
	t *testing.T
	w *world

	calendar Calendar
	editStop func(*state.StopRef) // see world
}

func (s *story) play(text string) []byte {
	var out bytes.Buffer
	lines := strings.Split(strings.TrimRight(text, "\n"), "\n")
	for i := 0; i < len(lines); i++ {
		line := lines[i]
		if strings.HasPrefix(line, "> ") {
			continue
		}
		out.WriteString(line + "\n")
		words := split(line)
		if len(words) == 0 || strings.HasPrefix(line, "#") {
			continue
		}
		if s.w == nil {
			s.w = newWorld(s.t, s.options(words))
			s.w.editStop = s.editStop
			if words[0] == "options" {
				continue
			}
		}
		var groups [][]string
		for i+1 < len(lines) && strings.HasPrefix(lines[i+1], "  group ") {
			i++
			out.WriteString(lines[i] + "\n")
			groups = append(groups, split(lines[i])[1:])
		}
		for _, answer := range s.do(words[0], words[1:], groups) {
			out.WriteString("> " + answer + "\n")
		}
		s.w.checkCapacity()
	}
	return out.Bytes()
}

func (s *story) options(words []string) Options {
	if words[0] != "options" {
		return Options{}
	}
	args := pairs(words[1:])
	return Options{Algorithm: Algorithm(args["algorithm"]), PlanCopies: number(s.t, args["copies"])}
}

func (s *story) do(verb string, args []string, groups [][]string) []string {
	w := s.w
	switch verb {
	case "node":
		w.node(args[0], func(n *state.Node) { s.describeNode(n, pairs(args[1:])) })
	case "shrinks":
		n := *w.snap().Node(args[0])
		n.Boot++
		s.describeNode(&n, pairs(args[1:]))
		w.must(state.RegisterNode{Node: &n, Time: w.now})
		w.shrunk[args[0]] = true
	case "job":
		w.register(s.job(args, groups))
	case "plan":
		return formatPlan(DryRun(w.snap(), s.job(args, groups), w.now))
	case "forecast":
		return s.forecast(s.job(args, groups))
	case "config":
		s.configure(pairs(args))
	case "pool":
		s.pool(args[0], pairs(args[1:]))
	case "quota":
		s.quota(pairs(args))
	case "stop", "purge":
		w.must(state.StopJob{Namespace: "default", JobID: args[0], Purge: verb == "purge", Time: w.now})
	case "move":
		w.must(state.StopAlloc{AllocID: w.latest(args[0]).ID, Time: w.now})
	case "obey":
		w.syncNodes()
	case "says":
		w.report(w.latest(args[0]), args[1])
	case "healthy", "unhealthy", "starting":
		health := map[string]state.Health{"healthy": state.HealthHealthy, "unhealthy": state.HealthUnhealthy,
			"starting": state.HealthStarting}[verb]
		for _, name := range args {
			w.reportHealth(w.latest(name), state.ClientRunning, health)
		}
	case "play":
		return s.pass(duration(s.t, args[0]))
	case "promote", "pause", "resume", "fail":
		return s.steer(verb, args[0])
	case "scale":
		s.scale(args[0], number(s.t, args[1]))
	case "drain":
		drain := &state.Drain{}
		for _, mode := range args[1:] {
			if drain.IgnoreSystemJobs = mode == "ignore-system"; !drain.IgnoreSystemJobs {
				drain.Deadline = w.now + int64(duration(s.t, mode))
			}
		}
		w.must(state.SetDrain{NodeID: args[0], Drain: drain, Time: w.now})
	case "volume":
		return s.volume(args)
	case "breaks":
		w.broken[args[0]] = true
	case "down", "disconnected", "ready":
		w.status(args[0], verb)
	case "returns":
		w.rejoin(args[0])
	case "lost":
		w.must(state.DeclareNodeLost{NodeID: args[0], Time: w.now})
	case "eligible", "ineligible":
		w.must(state.SetEligibility{NodeID: args[0], Eligibility: verb, Time: w.now})
	case "wait":
		w.now += int64(duration(s.t, args[0]))
	case "clock":
		s.clock(args[0])
	case "launch":
		return s.launch()
	case "decide":
		return s.reconcile(len(args) > 0)
	case "why":
		return formatExplanation(Explain(w.snap(), "default", args[0], w.now))
	case "why-alloc":
		return formatAllocExplanation(w.cur.opts.ExplainAlloc(w.snap(), w.latest(args[0]).ID, w.now))
	case "why-node":
		return formatNodeExplanation(ExplainNode(w.snap(), args[0], w.now))
	case "warns":
		return Warnings(w.snap(), s.job(args, groups))
	case "show":
		return s.show()
	case "observe", "judge", "allow":
		return s.nodeLoss(verb, args)
	case "garbage":
		return s.garbage()
	default:
		s.t.Fatalf("unknown command %q", verb)
	}
	return nil
}

// configure parses the cluster's scheduler configuration: algorithm=spread oversubscription=on preempt=system,service.
func (s *story) configure(args map[string]string) {
	c := state.SchedulerConfig{SchedulerAlgorithm: state.AlgorithmBinPack,
		MemoryOversubscriptionEnabled: args["oversubscription"] == "on"}
	if a := args["algorithm"]; a != "" {
		c.SchedulerAlgorithm = a
	}
	if types, ok := args["preempt"]; ok {
		on := func(kind string) bool { return slices.Contains(strings.Split(types, ","), kind) }
		c.PreemptionConfig = &state.PreemptionConfig{
			SystemSchedulerEnabled: on("system"), SysBatchSchedulerEnabled: on("sysbatch"),
			BatchSchedulerEnabled: on("batch"), ServiceSchedulerEnabled: on("service"),
		}
	}
	s.w.must(state.SetSchedulerConfig{Config: c, Time: s.w.now})
}

// pool creates a node pool with its own scheduler configuration.
func (s *story) pool(name string, args map[string]string) {
	c := &state.NodePoolSchedulerConfig{SchedulerAlgorithm: args["algorithm"]}
	if o := args["oversubscription"]; o != "" {
		on := o == "on"
		c.MemoryOversubscriptionEnabled = &on
	}
	s.w.must(state.UpsertNodePool{Pool: &state.NodePool{Name: name, SchedulerConfiguration: c}, Time: s.w.now})
}

// reconcile runs one pass, or runs passes until nothing is left to do.
func (s *story) reconcile(once bool) []string {
	var out []string
	for {
		before := s.w.snap()
		plan, result, wake := s.w.pass()
		if plan == nil {
			if len(out) == 0 {
				out = append(out, "nothing to do")
			}
			if wake != 0 {
				out = append(out, fmt.Sprintf("wake in %s", time.Duration(wake-s.w.now)))
			}
			return out
		}
		out = append(out, planLines(before, plan)...)
		for _, d := range result.Dropped {
			out = append(out, "REFUSED: "+d.Reason)
		}

		const maxLines = 10_000 // a plan that is always refused would repeat forever
		if once || len(out) > maxLines {
			return out
		}
	}
}

// show lists every allocation.
func (s *story) show() []string {
	var out []string
	snap := s.w.snap()
	for a := range snap.Allocs() {
		line := fmt.Sprintf("%s on %s: version %d, desired %s, %s", a.Name, a.NodeID, a.JobVersion, a.DesiredStatus,
			snap.ClientStatus(a))
		if r := a.Resources; len(r.Cores)+len(r.Devices)+r.MemoryMaxMB > 0 {
			line += formatReserved(&r)
		}
		if len(a.RescheduleEvents) > 0 {
			line += fmt.Sprintf(", rescheduled %d times", len(a.RescheduleEvents))
		}
		out = append(out, line)
	}
	slices.Sort(out)
	return out
}

// formatReserved describes an allocation's cores, devices and memory_max.
func formatReserved(r *state.AllocResources) string {
	out := ""
	if len(r.Cores) > 0 {
		out += fmt.Sprintf(", cores %v (%d MHz)", r.Cores, r.CPU)
	}
	for _, d := range r.Devices {
		out += fmt.Sprintf(", %s %v", d.ID(), d.IDs)
	}
	if r.MemoryMaxMB > 0 {
		out += fmt.Sprintf(", memory %d MiB up to %d MiB", r.MemoryMB, r.MemoryMaxMB)
	}
	return out
}

func (s *story) nodeLoss(verb string, args []string) []string {
	w := s.w
	switch verb {
	case "allow":
		w.must(state.AllowEvictions{Time: w.now})
		return nil
	case "observe":
		evidence := nodes.Evidence(args[len(args)-1])
		for _, node := range args[:len(args)-1] {
			w.obs[node] = nodes.Observation{
				NodeID: node, Evidence: evidence, Since: w.now, Boot: w.snap().Node(node).Boot,
			}
		}
		return nil
	}
	var out []string
	obs := make([]nodes.Observation, 0, len(w.obs))
	for _, name := range slices.Sorted(maps.Keys(w.obs)) {
		obs = append(obs, w.obs[name])
	}
	cmds, next, wake := nodes.DecideLoss(w.snap(), obs, w.guard, w.now, nodes.LossOptions{})
	w.guard = next
	for _, cmd := range cmds {
		for _, c := range cmd.(state.SetNodeStatus).Changes {
			out = append(out, strings.TrimSuffix(fmt.Sprintf("%s is %s: %s", c.NodeID, c.Status, c.Description), ": "))
		}
		w.must(cmd)
	}
	for _, p := range w.guard.View() {
		out = append(out, fmt.Sprintf("guard of pool %s: %s, %d of %d unreachable, %d waiting", p.Pool, p.State,
			p.Silent,
			p.Nodes, p.Waiting))
	}
	if wake != 0 {
		out = append(out, fmt.Sprintf("wake in %s", time.Duration(wake-w.now)))
	}
	return out
}

func (s *story) garbage() []string {
	cmds, _ := Garbage(s.w.snap(), s.w.now)
	if len(cmds) == 0 {
		return []string{"nothing to collect"}
	}
	before := s.w.snap()
	r := s.w.must(cmds[0]).(state.CollectGarbageResult)
	var out []string
	for _, id := range cmds[0].(state.CollectGarbage).Allocs {
		a := before.Alloc(id)
		out = append(out, fmt.Sprintf("allocation %s on %s is collected", a.Name, a.NodeID))
	}
	slices.Sort(out)
	for _, k := range cmds[0].(state.CollectGarbage).Jobs {
		out = append(out, fmt.Sprintf("job %s is collected", k.ID))
	}
	for _, id := range cmds[0].(state.CollectGarbage).Nodes {
		out = append(out, fmt.Sprintf("node %s is collected", id))
	}
	return append(out, fmt.Sprintf("collected %d allocations, %d jobs, %d nodes", r.Allocs, r.Jobs, r.Nodes))
}

// split splits a line into words. Double quotes protect spaces.
func split(line string) []string {
	var out []string
	var word strings.Builder
	quoted, inWord := false, false
	for _, c := range line {
		switch {
		case c == '"':
			quoted, inWord = !quoted, true
		case c == ' ' && !quoted:
			if inWord {
				out = append(out, word.String())
			}
			word.Reset()
			inWord = false
		default:
			word.WriteRune(c)
			inWord = true
		}
	}
	if inWord {
		out = append(out, word.String())
	}
	return out
}

func pairs(words []string) map[string]string {
	out := map[string]string{}
	for _, w := range words {
		k, v, _ := strings.Cut(w, "=")
		out[k] = v
	}
	return out
}

func number(t *testing.T, s string) int {
	if s == "" {
		return 0
	}
	n, err := strconv.Atoi(s)
	if err != nil {
		t.Fatal(err)
	}
	return n
}

// numbers parses "0-3,8".
func numbers(t *testing.T, s string) []int {
	var out []int
	for part := range strings.SplitSeq(s, ",") {
		first, last, isRange := strings.Cut(part, "-")
		if !isRange {
			last = first
		}
		for n := number(t, first); n <= number(t, last); n++ {
			out = append(out, n)
		}
	}
	return out
}

func duration(t *testing.T, s string) time.Duration {
	d, err := time.ParseDuration(s)
	if err != nil {
		t.Fatal(err)
	}
	return d
}
