package apply

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/jobspecs/compose"
)

// An apply prints only the notes that the previous one did not have. Their IDs are in the job's record.

func noteID(key, text string) string {
	return fmt.Sprintf("%.4x", sha256.Sum256([]byte(key+"\n"+text)))
}

func agentConfigID(r *compose.Result) string { return noteID("", string(r.Agent)) }

func noteIDs(r *compose.Result) (ids []string) {
	for _, n := range r.Notes {
		for key := range strings.SplitSeq(n.At, ", ") {
			ids = append(ids, noteID(key, n.Text))
		}
	}
	if len(r.Agent) > 0 {
		ids = append(ids, agentConfigID(r))
	}
	return ids
}

func isVolumeCreate(command string) bool { return strings.HasPrefix(command, "drover volume create ") }

// explainProject prints the project's new notes, or with --dry-run, all of them.
func (o *applyOptions) explainProject(a *cli.App) {
	all := o.project
	printed := map[string]bool{}
	for _, id := range o.storedRelease.Notes {
		printed[id] = !o.dryRun
	}

	fresh, omitted := &compose.Result{Name: all.Name, Agent: all.Agent}, 0
	if printed[agentConfigID(all)] {
		fresh.Agent, omitted = nil, 1
	}
	for _, n := range all.Notes {
		// A move fills the external volumes that Docker has, and its checklist names the others.
		if o.docker.move && slices.ContainsFunc(n.Run, isVolumeCreate) {
			continue
		}

		keys := slices.DeleteFunc(strings.Split(n.At, ", "), func(k string) bool { return printed[noteID(k, n.Text)] })
		if len(keys) > 0 {
			n.At = strings.Join(keys, ", ")
			fresh.Notes = append(fresh.Notes, n)
		} else {
			omitted++
		}
	}

	if len(fresh.Notes)+len(fresh.Agent) > 0 {
		explainConversion(a, fresh)
		fmt.Fprintln(a.Err)
	}
	if omitted > 0 {
		fmt.Fprintf(a.Err, "Omitted %s that an earlier apply printed; --dry-run shows all.\n",
			cli.Plural(omitted, "note"))
	}
}
