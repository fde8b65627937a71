package health

import (
	"cmp"

	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
)

// checkVolumeNames warns about the created volumes that hide a host_volume.
func (o *overview) checkVolumeNames() {
	duplicates := o.snap.DuplicateVolumes()
	for v := range o.snap.Volumes() {
		d, found := duplicates[v.Key()]
		if !found || !o.visible(cmp.Or(v.Namespace, state.NamespaceDefault)) {
			continue
		}

		o.warn(state.Problem{
			Kind: state.ProblemVolume, What: "volume hides a host volume",
			Subject: volumeSubject(v),
			Why:     wording.Sentence(d.Text) + " " + wording.Sentence(d.Remedy),
			Suggestions: []state.Suggested{
				{Text: "List the volumes", Command: wording.Command("volume list", v.Namespace)},
			},
		})
	}
}
