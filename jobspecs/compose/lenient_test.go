package compose

import (
	"strings"
	"testing"
)

func TestConvertNotesWhatApplyRefuses(t *testing.T) {
	const waiter = "\n  d: {image: x, depends_on: {web: {condition: service_healthy}}}"
	const volumes = "\n    volumes: [./data:/a, data:/b]\nvolumes: {data: {}}"
	for keys, want := range map[string]string{
		`restart: sometimes`:                       "is not a restart policy",
		`restart: "on-failure:1+1"`:                "is not a restart policy",
		`deploy: {restart_policy: {condition: x}}`: "is not a condition",
		`healthcheck: {test: [CMD]}`:               "has no command",
		`healthcheck: {disable: true}` + waiter:    "another service waits",
		`deploy: {mode: global}` + volumes:         "the volume shop_data",
	} {
		in := inputToApply(t, map[string]string{"compose.yml": shopWeb + "    " + keys})
		if _, err := Convert(t.Context(), in); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("apply %s: got %v, want %q", keys, err, want)
		}
		requireNote(t, in, want)
	}
}

// requireNote checks that `drover convert` writes a valid job and a note.
func requireNote(t *testing.T, in Input, want string) {
	t.Helper()
	in.Apply = false
	r, err := Convert(t.Context(), in)
	if err != nil {
		t.Errorf("got %v, want the note %q", err, want)
		return
	}

	parseChecked(t, in.JobDir, r)
	if !strings.Contains(notesText(r), want) {
		t.Errorf("the notes lack %q:\n%s", want, notesText(r))
	}
}

func TestConvertNotesNormalizedFiles(t *testing.T) {
	files := map[string]string{"compose.yml": shopWeb + "    volumes: [./names:/names:ro]", "names": "e\u0301"}
	requireNote(t, inputToApply(t, files), "normalizes the Unicode text of /names")
}

func TestServicesWithTheSameDNSLabel(t *testing.T) {
	files := map[string]string{"compose.yml": shopWeb + "  my_db: {image: x}\n  my-db: {image: x}\n  my.db: {image: x}"}
	requireNote(t, inputToApply(t, files), "other jobs reach it as my-db-")
}
