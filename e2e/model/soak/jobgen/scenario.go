package jobgen

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"pgregory.net/rapid"
)

const (
	choiceBase = 6 // a multiple of 2 and 3, so that most choices are uniform
	maxChoices = 6
)

// Scenario is a job and its edits. Each change has the form NAME or NAME:CHOICES.
type Scenario struct {
	Nodes int
	First []string // the changes that produce the first file
	Edits []string
}

// Generate returns the scenario of a seed.
func Generate(seed uint64) Scenario { return generate(seed, changes()) }

// GenerateForFaults is like Generate for the rounds with faults, whose jobs have fewer settings.
func GenerateForFaults(seed uint64) Scenario { return generate(seed, changesUnderFaults()) }

func generate(seed uint64, from []change) Scenario {
	return rapid.Custom(func(t *rapid.T) Scenario { return drawScenario(t, from) }).Example(int(seed))
}

func drawScenario(t *rapid.T, from []change) Scenario {
	first, edits := weights(from)
	s := Scenario{Nodes: draw(t, 1, 3)}
	size := draw(t, 0, 1, 1, 2, 2, 2, 3, 3, 3, 4, 4, 5, 6, 7, 8, 10, 12, 16)
	length := draw(t, 1, 1, 2, 2, 3, 4)

	steps := s.Steps()
	for len(s.First) < size {
		c := drawChange(t, first)
		if next := s.next(steps, c); next != nil {
			s.First, steps = append(s.First, c), next
		}
	}
	for len(s.Edits) < length {
		c := drawChange(t, edits)
		if next := s.next(steps, c); next != nil {
			s.Edits, steps = append(s.Edits, c), append(steps, next...)
		}
	}
	return s
}

// weights returns how often each name is drawn for the first file, and as an edit.
func weights(from []change) (first, edits map[string]int) {
	first, edits = map[string]int{}, map[string]int{}
	for _, c := range from {
		first[c.name], edits[c.name] = c.first, c.edit
	}
	for _, c := range commands() {
		edits[c.name] = c.weight
	}
	return first, edits
}

func drawChange(t *rapid.T, weights map[string]int) string {
	var names []string
	for _, name := range slices.Sorted(maps.Keys(weights)) {
		names = append(names, slices.Repeat([]string{name}, weights[name])...)
	}

	text := draw(t, names...) + ":"
	for range maxChoices {
		text += strconv.Itoa(uniform(t, choiceBase))
	}
	return text
}

func draw[T any](t *rapid.T, from ...T) T { return from[uniform(t, len(from))] }

// uniform draws a number below n. rapid's own numbers favor the ends of a range, which would override the weights.
func uniform(t *rapid.T, n int) (v int) {
	for i, bit := range rapid.SliceOfN(rapid.Bool(), 12, 12).Draw(t, "bits") {
		if bit {
			v |= 1 << i
		}
	}
	return v % n
}

// Steps returns what the user does, starting with the first `job run`.
func (s Scenario) Steps() []Step {
	j := smallestJob()
	steps := []Step{{Action: Run, File: j, Want: j}}
	for _, c := range s.First {
		if next := s.next(steps, c); next != nil {
			steps = next
		}
	}
	steps[0].Edit = "first"

	for _, c := range s.Edits {
		steps = append(steps, s.next(steps, c)...)
	}
	return steps
}

// next returns the steps of a change or command, or nil if it has to be skipped.
func (s Scenario) next(earlier []Step, text string) (steps []Step) {
	name, choices, _ := strings.Cut(text, ":")
	before := last(earlier).Want
	e := newEditor(before, choices)
	for _, c := range changes() {
		if c.name == name {
			c.apply(e)
			steps = runChanged(e, before)
		}
	}
	for _, c := range commands() {
		if c.name == name {
			steps = c.steps(e, earlier)
		}
	}

	for i, step := range steps {
		if !step.Want.valid(s.Nodes) {
			return nil
		}
		if step.Action == Run && step.File.text(Site{}) == before.text(Site{}) {
			return nil
		}
		steps[i].Edit = name
	}
	return steps
}

// String returns the form that Parse reads.
func (s Scenario) String() string {
	return strings.Join(slices.Concat([]string{fmt.Sprint("nodes:", s.Nodes)}, s.First, []string{"run"}, s.Edits), ",")
}

var scenarioPattern = regexp.MustCompile(`^nodes:[13](,[a-z-]+(:[0-9]+)?)*$`)

// Parse is the inverse of Scenario.String.
func Parse(text string) (Scenario, error) {
	words := strings.Split(text, ",")
	run := slices.Index(words, "run")
	if !scenarioPattern.MatchString(text) || run < 0 {
		return Scenario{}, fmt.Errorf("scenario %q: want a list such as nodes:3,count:01,run,release", text)
	}

	first, edits := weights(changes())
	for i, word := range words {
		name, _, _ := strings.Cut(word, ":")
		_, isChange := first[name]
		isEdit := i > run && edits[name] > 0
		if i != 0 && i != run && !isChange && !isEdit {
			return Scenario{}, fmt.Errorf("scenario %q: %q is not a change to a job file", text, name)
		}
	}
	return Scenario{Nodes: int(text[len("nodes:")] - '0'), First: words[1:run], Edits: words[run+1:]}, nil
}

// Select returns the scenario in text or, if that is empty, those of count consecutive seeds. The key is the number of
// nodes.
func Select(text string, seed, count uint64) (map[int][]Scenario, error) {
	if text != "" {
		s, err := Parse(text)
		return map[int][]Scenario{s.Nodes: {s}}, err
	}

	all := map[int][]Scenario{}
	for i := range count {
		s := Generate(seed + i)
		all[s.Nodes] = append(all[s.Nodes], s)
	}
	return all, nil
}
