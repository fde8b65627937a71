package agenttest

import (
	"slices"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

const powerOutage = 30 * day

// plan returns the events of 53 weeks. Each takes a week, except for the outages: five weeks for that of the power, and
// two for each of the other three.
func (y *simulatedYear) plan() []func() {
	events := []func(){y.losePower, y.loseDrainedWorker, y.loseCA, func() { y.loseNode(y.leader()) }}
	for _, sign := range []time.Duration{-1, 1} {
		sizes := []time.Duration{sign * 2 * time.Hour, sign * 3 * day, sign * 400 * day}
		for _, by := range sizes {
			events = append(events, func() { y.misleadAll(by, 0) }, func() { y.misleadAll(by, 26*time.Hour) })
		}

		by := sizes[y.rand.IntN(len(sizes))]
		events = append(events,
			func() { y.misleadBriefly(by) },
			func() { y.misleadOne(y.leader(), by) },
			func() { y.misleadOne(y.follower(), by) })
	}
	events = append(events, func() { y.misleadAtBoot(-400 * day) }, func() { y.misleadAtBoot(400 * day) })
	for len(events) < 34 {
		events = append(events, func() {})
	}
	y.rand.Shuffle(len(events), func(i, j int) { events[i], events[j] = events[j], events[i] })

	var plan []func()
	for month := range slices.Chunk(events, 3) {
		plan = append(append(plan, y.rebootInTurn), month...)
	}
	return plan
}

func (y *simulatedYear) servers() []*Node { return y.c.Nodes[:3] }

func (y *simulatedYear) follower() *Node {
	return y.servers()[(y.leader().index+1+y.rand.IntN(2))%3]
}

func (y *simulatedYear) powerOff(nodes ...*Node) {
	y.passImminentSlot()
	for _, n := range nodes {
		n.Die()
	}
}

func (y *simulatedYear) powerOn(nodes ...*Node) {
	for _, i := range y.rand.Perm(len(nodes)) {
		nodes[i].Restart()
	}
	time.Sleep(3 * time.Second)
	y.settle()
}

func (y *simulatedYear) rebootInTurn() {
	y.logf("the machines reboot in turn")
	for _, n := range y.c.Nodes {
		y.powerOff(n)
		y.powerOn(n)
	}
}

func (y *simulatedYear) losePower() {
	y.logf("all machines are off for a month")
	y.powerOff(y.c.Nodes...)
	time.Sleep(powerOutage)
	y.ca.date.Store(y.now().Unix())
	y.powerOn(y.c.Nodes...)
}

func (y *simulatedYear) loseNode(n *Node) {
	y.logf("%s is off for a week", n.Name)
	y.powerOff(n)
	y.settle()
	y.pass(week)
	y.powerOn(n)
}

func (y *simulatedYear) loseDrainedWorker() {
	ctx, n := y.t.Context(), y.c.Nodes[3]
	y.logf("%s is drained", n.Name)
	y.passImminentSlot()
	y.must(n.API.DrainNode(ctx, n.ID(), api.DrainRequest{DrainSpec: &api.DrainSpec{}}, api.WriteOptions{}))
	y.drained = n
	y.settle()

	y.loseNode(n)
	y.pass(day)
	y.must(n.API.SetEligibility(ctx, n.ID(), state.NodeEligible, api.WriteOptions{}))
	y.drained = nil
}

func (y *simulatedYear) loseCA() {
	y.logf("the CA is unreachable for a week")
	y.ca.down.Store(true)
	y.caExcuses = y.now().Add(week + day) // the longest wait after a failed order
	y.deploy()
	y.pass(week)
	y.ca.down.Store(false)
}

func (y *simulatedYear) setClocks(wrongBy time.Duration, nodes ...*Node) {
	time.Sleep(time.Second) // the leader reads its clock this often, and has not done so in skipped time
	for _, n := range nodes {
		n.Skew.Store(y.skipped.Load() + int64(wrongBy))
	}
}

// misleadOne gives one server a wrong clock, which must show in health and have no effect on the jobs.
func (y *simulatedYear) misleadOne(n *Node, by time.Duration) {
	y.logf("the clock of %s is off by %s for a day; the leader is %s", n.Name, by, y.leader().Name)
	y.setClocks(by, n)
	y.outvoted = n
	time.Sleep(5 * time.Second)
	y.settle()
	y.pass(day)

	y.setClocks(0, n)
	y.outvoted = nil
	y.settle()
}

// misleadBriefly corrects the servers' clocks before their date may be accepted.
func (y *simulatedYear) misleadBriefly(by time.Duration) {
	y.logf("the clocks of all servers are off by %s for 20s", by)
	y.setClocks(by, y.servers()...)
	time.Sleep(20 * time.Second)
	y.setClocks(0, y.servers()...)
	time.Sleep(2 * time.Second)
	y.settle()
}

// misleadAtBoot starts the servers with a wrong date, and corrects it before a job may run by it.
func (y *simulatedYear) misleadAtBoot(by time.Duration) {
	y.logf("the clocks of all servers are off by %s for 20s after a reboot", by)
	y.powerOff(y.servers()...)
	y.setClocks(by, y.servers()...)
	for _, n := range y.servers() {
		n.Restart()
	}

	time.Sleep(20 * time.Second)
	y.setClocks(0, y.servers()...)
	time.Sleep(5 * time.Second)
	y.settle()
}

// misleadAll makes the servers accept a wrong date, and corrects it after d.
func (y *simulatedYear) misleadAll(by, d time.Duration) {
	y.changeDate(by)
	y.pass(d)
	y.changeDate(0)
}

// changeDate sets the clocks of all servers, either while they run or during a reboot.
func (y *simulatedYear) changeDate(wrongBy time.Duration) {
	var rebooted []*Node
	if y.rand.IntN(3) == 0 {
		rebooted = y.servers()
	}
	y.powerOff(rebooted...)

	y.logf("the clocks of all servers are off by %s; %d servers reboot", wrongBy, len(rebooted))
	y.setClocks(wrongBy, y.servers()...)
	y.misled.Store(int64(wrongBy))
	y.runs.continueFrom(y.now().Add(time.Minute))
	y.powerOn(rebooted...)
	if len(rebooted) > 0 {
		time.Sleep(30 * time.Second) // a new leader waits for NTP before it starts runs
	}
	time.Sleep(5 * time.Second) // for the runs and orders that the new date causes
	y.settle()
}
