package state

import (
	"errors"
	"fmt"
	"math"
	"strings"
	"unicode/utf8"
)

// The admissible checks in this file run on every server when an entry is applied. They are part of the state machine,
// so changing them requires a new feature level. They guard only what apply relies on: keys, sums that must not
// overflow, and list sizes. Validate covers everything else with better messages. Its rules may change in any release,
// because it runs once, in Encode, before the entry exists.

// validated is implemented by commands that Encode validates.
type validated interface{ validate() error }

func (c RegisterJob) validate() error {
	if c.Job == nil {
		return fmt.Errorf("register job: job is missing: %w", ErrInvalid)
	}
	if c.Job.Multiregion != nil {
		return fmt.Errorf("register job %q: a cluster runs only its own region's part of a multiregion job; submit "+
			"the file with `drover job run`: %w", truncate(c.Job.ID, maxNameBytes), ErrInvalid)
	}

	if c.Release != nil && c.Release.Check() != "" {
		return fmt.Errorf("register job %q: Release: %s: %w", truncate(c.Job.ID, maxNameBytes), c.Release.Check(),
			ErrInvalid)
	}

	var stored *Job
	if c.Scales { // the proposer has compared it with the stored job
		stored = c.Job
	}
	if err := c.Job.ValidateScaled(stored); err != nil {
		return fmt.Errorf("register job %q: %w: %w", truncate(c.Job.ID, maxNameBytes), err, ErrInvalid)
	}
	return nil
}

func (c RegisterNode) validate() error {
	if c.Node == nil {
		return fmt.Errorf("register node: node is missing: %w", ErrInvalid)
	}
	if err := c.Node.Validate(); err != nil {
		return fmt.Errorf("register node %q: %w: %w", truncate(c.Node.ID, maxNameBytes), err, ErrInvalid)
	}
	return nil
}

// inRange is a range check that is part of the state machine.
type inRange struct {
	field        string
	n, low, high int
}

func checkRanges(ranges ...inRange) error {
	for _, r := range ranges {
		if r.n < r.low || r.n > r.high {
			return fmt.Errorf("%s: %d is not between %d and %d", r.field, r.n, r.low, r.high)
		}
	}
	return nil
}

// checkKey accepts names that can be part of a row key. It leaves character classes to Validate, because they change
// with the Unicode version.
func checkKey(name string) error {
	if name == "" || len(name) > maxNameBytes || !utf8.ValidString(name) || strings.Contains(name, "\x00") {
		return fmt.Errorf("name %q: must be 1 to %d bytes of valid UTF-8", truncate(name, maxNameBytes), maxNameBytes)
	}
	return nil
}

// admissible returns an error if the state machine cannot store the job.
func (j *Job) admissible() error {
	if err := errors.Join(checkName(j.Namespace), checkKey(j.ID)); err != nil {
		return err
	}
	if !knownType(j.Type) {
		return fmt.Errorf("unknown job type %q", truncate(j.Type, maxNameBytes))
	}
	if err := checkRanges(inRange{"groups", len(j.TaskGroups), 1, maxGroups}); err != nil {
		return err
	}
	if j.StartsRuns() && len(j.ID) > maxParentBytes {
		return fmt.Errorf("the IDs of the job's runs would exceed %d bytes", maxNameBytes)
	}
	seen := map[string]bool{}
	for i := range j.TaskGroups {
		g := &j.TaskGroups[i]
		if err := g.admissible(); err != nil {
			return fmt.Errorf("group %q: %w", truncate(g.Name, maxNameBytes), err)
		}
		if seen[g.Name] {
			return fmt.Errorf("group %q is defined more than once", g.Name)
		}
		seen[g.Name] = true
	}
	return nil
}

func (g *TaskGroup) admissible() error {
	if err := checkKey(g.Name); err != nil {
		return err
	}
	err := checkRanges(
		inRange{"count", g.Count, 0, maxCount},
		inRange{"tasks", len(g.Tasks), 1, maxTasks},
		inRange{"disk", g.EphemeralDisk.SizeMB, 0, maxAmount},
		inRange{"networks", len(g.Networks), 0, 1},
		inRange{"ports", len(staticPorts(g)) + len(dynamicPorts(g)), 0, maxPorts},
	)
	if s := g.Scaling; s != nil && err == nil {
		err = checkRanges(inRange{"scaling.max", s.Max, 0, maxCount}, inRange{"scaling.min", s.Min, 0, s.Max})
	}
	for i := 0; i < len(g.Tasks) && err == nil; i++ {
		t := &g.Tasks[i]
		if err = checkKey(t.Name); err == nil {
			err = checkRanges(
				inRange{"cpu", t.Resources.CPU, 0, maxAmount / maxTasks},
				inRange{"memory", t.Resources.MemoryMB, 0, maxAmount / maxTasks},
				inRange{"memory_max", t.Resources.MemoryMaxMB, 0, maxAmount / maxTasks},
				inRange{"millicores", t.Resources.MilliCores, 0, maxMilliCores},
				inRange{"cores", t.Resources.Cores, 0, maxCores},
				inRange{"devices", len(t.Resources.Devices), 0, maxDeviceRequests},
			)
		}
		for k := 0; k < len(t.Resources.Devices) && err == nil; k++ {
			err = checkRanges(inRange{"device count", t.Resources.Devices[k].Count, 1, maxInstances})
		}
	}
	ports := staticPorts(g)
	for i := 0; i < len(ports) && err == nil; i++ {
		err = checkRanges(inRange{"static port", ports[i].Value, 1, 65535})
	}
	return err
}

// admissible returns an error if the state machine cannot store the node.
func (n *Node) admissible() error {
	if err := checkName(n.ID); err != nil {
		return err
	}
	if n.Boot > math.MaxInt64 {
		return fmt.Errorf("boot %d is out of range", n.Boot)
	}
	if err := checkConditions(n.Conditions); err != nil {
		return err
	}
	r := n.Resources
	return checkRanges(
		inRange{"cpu", r.CPU, 0, maxAmount}, inRange{"memory", r.MemoryMB, 0, maxAmount}, inRange{"disk", r.DiskMB, 0,
			maxAmount},
		inRange{"first dynamic port", r.MinDynamicPort, 0, 65535}, inRange{"last dynamic port", r.MaxDynamicPort, 0,
			65535},
		inRange{"MHz per core", r.MHzPerCore, 0, maxMHzPerCore}, inRange{"cores", len(r.Cores), 0, maxCores},
		inRange{"devices", len(r.Devices), 0, maxDevices},
	)
}
