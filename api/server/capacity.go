package server

import (
	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

func roomHandlers() handlers {
	return handlers{
		"room": take(findRoom),
	}
}

func findRoom(c *call, ask *state.RoomAsk) (*state.Room, error) {
	if err := checkRoomAsk(ask); err != nil {
		return nil, err
	}
	snap, err := c.snapshot(nil)
	if err != nil {
		return nil, err
	}
	c.index = snap.Index()
	return c.s.b.Decider.Room(snap, ask, c.clusterNow(snap)), nil
}

// maxRoomCount bounds the allocations that room is wanted for: they are placed one by one to say what is missing.
const maxRoomCount = 10_000

// checkRoomAsk refuses what no allocation can ask for.
func checkRoomAsk(r *state.RoomAsk) error {
	if r.Count < 0 || r.Count > maxRoomCount {
		return api.NewError(api.CodeInvalid, "", "Count is %d, want 1 to %d", r.Count, maxRoomCount)
	}
	for name, n := range map[string]int{"CPU": r.CPU, "Cores": r.Cores, "MemoryMB": r.MemoryMB, "DiskMB": r.DiskMB,
		"MaxNodes": r.MaxNodes} {
		if n < 0 {
			return api.NewError(api.CodeInvalid, "", "%s is %d, want 0 or more", name, n)
		}
	}
	if r.CPU+r.Cores+r.MemoryMB+r.DiskMB+len(r.Devices) == 0 {
		return api.NewError(api.CodeInvalid, `send {"MemoryMB": 512}, for example`,
			"the body asks for no CPU, Cores, MemoryMB, DiskMB or Devices")
	}
	return nil
}
