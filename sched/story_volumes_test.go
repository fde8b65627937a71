package sched

import (
	"fmt"

	"github.com/drover-io/drover/state"
)

// volume creates, moves or deletes a volume as an operator, or reports a node's result to the leader:
//
//	volume create pg a single-node-writer | move pg b | delete pg [force] | there pg | fails pg | gone pg
//	volume nfs media [MODE...]
func (s *story) volume(args []string) []string {
	w, name := s.w, args[1]
	dir := fmt.Sprintf("%s-%d", name, w.index)
	args = append(args, "")
	update := state.TendVolume{Term: w.snap().LeadTerm(), Name: name, Time: w.now}
	v := w.snap().Volume(name)
	if v != nil && v.Copy != nil {
		update.Dir = v.Copy.Dir
	}
	var cmd state.Command
	switch args[0] {
	case "create":
		v := &state.Volume{Name: name, Copy: &state.VolumeCopy{NodeID: args[2], Dir: dir}}
		if args[3] != "" {
			v.AccessModes = []string{args[3]}
		}
		cmd = state.CreateVolume{Volume: v, Time: w.now}
	case "nfs":
		v := &state.Volume{Name: name, AccessModes: args[2 : len(args)-1],
			Network: &state.NetworkVolume{Type: state.VolumeTypeNFS, Source: "nas:/" + name}}
		cmd = state.CreateVolume{Volume: v, Time: w.now}
	case "move":
		cmd = state.MoveVolume{Name: name, To: state.VolumeDir{NodeID: args[2], Dir: dir}, Time: w.now}
	case "delete":
		cmd = state.DeleteVolume{Name: name, Force: args[2] == "force", Time: w.now}
	case "resume":
		cmd = state.ResumeVolume{Key: name, Time: w.now}
	case "there":
		update.Path = "/volumes/" + update.Dir
	case "fails":
		update.Problem = "no space left on device"
	case "gone":
		for _, old := range v.Old {
			w.must(state.TendVolume{Term: update.Term, Name: name, Dir: old.Dir, Gone: true, Time: w.now})
		}
		return nil
	default:
		s.t.Fatalf("unknown volume command %s", args[0])
	}
	if cmd == nil {
		cmd = update
	}
	if err, refused := w.try(cmd).(error); refused {
		return []string{withoutIDs(w.snap(), err.Error())}
	}
	return nil
}
