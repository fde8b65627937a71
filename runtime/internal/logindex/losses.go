package logindex

import (
	"math/bits"
	"slices"

	"github.com/drover-io/drover/runtime/tasklog"
)

// maxCrashes is the number of crashes whose lost output can still be restored.
const maxCrashes = 16

// Server identifies a server that keeps copies of logs.
type Server struct{ ID, Name string }

// Crash records that a log may have lost its end in a reboot. It is kept after the restore, because a server that the
// node does not know yet may return with a longer copy.
type Crash struct {
	BootID  string          // of the boot that followed
	Holder  Server          // where the node was sending its logs; zero if nowhere
	End     tasklog.Offsets // of the output that has survived or been restored, in the offsets from before the crash
	After   int64           // lines up to this time were restored after an earlier crash
	Checked []string        // the IDs of the servers whose copies have nothing more to restore
}

// AddCrash records that the log has survived up to the last sample, unless the boot is known.
func (x *Index) AddCrash(bootID string, holder Server) {
	crashes := x.layout.Crashes
	if slices.ContainsFunc(crashes, func(c *Crash) bool { return c.BootID == bootID }) {
		return
	}

	crashes = append(crashes, &Crash{BootID: bootID, Holder: holder, End: x.Sizes(), After: x.layout.Restored})
	x.layout.Crashes, x.layoutChanged = crashes[max(0, len(crashes)-maxCrashes):], true
}

// UncheckedCrash returns the first crash since a server's copy was last checked, or nil. The server has received
// nothing since that crash. The caller advances End with each line that it passes to Restore.
func (x *Index) UncheckedCrash(serverID string) *Crash {
	for _, c := range x.layout.Crashes {
		if !slices.Contains(c.Checked, serverID) {
			return c
		}
	}
	return nil
}

// MarkChecked records that a server's copy has nothing more to restore.
func (x *Index) MarkChecked(serverID string) {
	for _, c := range x.layout.Crashes {
		if !slices.Contains(c.Checked, serverID) {
			c.Checked, x.layoutChanged = append(c.Checked, serverID), true
		}
	}
}

// AwaitedServers returns the names of the servers that had the copy during a crash, and have not been checked since.
func (x *Index) AwaitedServers() (names []string) {
	for _, c := range x.layout.Crashes {
		if c.Holder.ID != "" && !slices.Contains(c.Checked, c.Holder.ID) {
			names = append(names, c.Holder.Name)
		}
	}
	return slices.Compact(names)
}

// Checksum identifies a part of a stream.
type Checksum struct {
	Offset int64
	Size   uint
	Sum    uint32
}

// Checksums returns the checksums of the oldest and the newest output in a file. An unknown one has the size 0.
func (x *Index) Checksums(s tasklog.Stream) (head, tail Checksum) {
	return x.layout.Heads[s], x.layout.Tails[s]
}

// SetChecksums records the oldest and the newest output in a file. It rarely requires a save, because earlier checksums
// on disk remain valid.
func (x *Index) SetChecksums(s tasklog.Stream, head, tail Checksum) {
	if old := x.layout.Heads[s]; head.Offset != old.Offset || bits.Len(head.Size) > bits.Len(old.Size) {
		x.layoutChanged = true
	}
	x.layout.Heads[s], x.layout.Tails[s] = head, tail
	x.checksumsChanged = true
}

// Flush is like Save but also writes the latest checksums.
func (x *Index) Flush() error {
	x.layoutChanged = x.layoutChanged || x.checksumsChanged
	return x.Save()
}

// Growth returns by how many bytes a file has grown since the last sample.
func (x *Index) Growth(s tasklog.Stream, f File) int64 {
	return x.layout.Base[s] + f.Size - x.Sizes()[s]
}

// Truncate records that the task has emptied a file. One offset is left out for the unknown output since the last
// sample, so that even a reader that was up to date finds a gap.
func (x *Index) Truncate(s tasklog.Stream) {
	start := x.Sizes()[s] + 1
	x.layout.Base[s], x.layout.Truncated[s] = start, start
	x.layout.Heads[s], x.layout.Tails[s] = Checksum{}, Checksum{}
	x.layoutChanged = true
}

// Truncated returns the offsets at which the streams continued after their last truncation, or 0.
func (x *Index) Truncated() tasklog.Offsets { return x.layout.Truncated }

// Sentinel returns the value that SetSentinel has recorded for a file.
func (x *Index) Sentinel(s tasklog.Stream) Sentinel { return x.layout.Sentinels[s] }

// SetSentinel records that a file has a sentinel block, or with 0 that it may lack one.
func (x *Index) SetSentinel(s tasklog.Stream, sentinel Sentinel) {
	if x.layout.Sentinels[s] != sentinel {
		x.layout.Sentinels[s], x.layoutChanged = sentinel, true
	}
}
