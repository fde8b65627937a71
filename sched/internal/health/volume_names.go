package health

import (
	"cmp"

	"github.com/drover-io/drover/internal/sentence"
	"github.com/drover-io/drover/internal/suggest"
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
			Why:     sentence.From(d.Text) + " " + sentence.From(d.Remedy),
			Suggestions: []state.Suggested{
				{Text: "List the volumes", Command: suggest.Command("volume list", v.Namespace)},
			},
		})
	}
}
