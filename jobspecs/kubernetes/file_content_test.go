package kubernetes

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"path"
	"runtime"
	"strings"
	"testing"

	"github.com/drover-io/drover/internal/testing/tier"
	"github.com/drover-io/drover/jobspecs/templates"
	"github.com/drover-io/drover/state"
)

func jobWithFiles(files map[string]string) string {
	binary := map[string][]byte{}
	for name, data := range files {
		binary[name] = []byte(data)
	}

	encoded, _ := json.Marshal(binary)
	return `{"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "c"}, "binaryData": ` + string(encoded) + `}
{"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": "j"}, "spec": {"template": {"spec": {
  "restartPolicy": "Never", "volumes": [{"name": "c", "configMap": {"name": "c"}}],
  "containers": [{"name": "c", "image": "i:1", "volumeMounts": [{"name": "c", "mountPath": "/c"}]}]}}}}`
}

// checkFilesArrive converts a ConfigMap and renders its files.
func checkFilesArrive(t *testing.T, files map[string]string) *state.TaskGroup {
	t.Helper()
	job, err := parseJob(mustConvert(t, jobWithFiles(files)).Jobs[0])
	if err != nil {
		t.Fatal(err)
	}

	g := &job.TaskGroups[0]
	if got := len(g.Tasks[0].Templates); got != len(files) || g.Pod.Checksum != job.PodChecksum(g) {
		t.Fatalf("%d templates for %d files, and the checksum %q", got, len(files), g.Pod.Checksum)
	}
	for _, f := range g.Tasks[0].Templates {
		tpl := templates.Template{Text: f.EmbeddedTmpl, Left: f.LeftDelim, Right: f.RightDelim}
		got, err := tpl.Render(t.Context(), nil)
		if want := files[path.Base(f.DestPath)]; err != nil || string(got.Text) != want {
			t.Fatalf("%s: got %.200q and the error %v, want %.200q", f.DestPath, got.Text, err, want)
		}
	}
	return g
}

// Allocated bytes stand in for time, because they do not depend on the load.
func TestConversionIsLinearInTheSizeOfAFile(t *testing.T) {
	tier.Slow(t, "converts long files")

	allocated := func(data string) uint64 {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		checkFilesArrive(t, map[string]string{"f": data})
		runtime.ReadMemStats(&after)
		return after.TotalAlloc - before.TotalAlloc
	}

	for _, unit := range []string{"a line with some text\n", "one line, with a $", "{{ one line, with a %"} {
		small, large := allocated(strings.Repeat(unit, 1100)), allocated(strings.Repeat(unit, 4*1100))
		if large > 6*small {
			t.Errorf("%q: four times the size allocates %d bytes instead of %d", unit, large, small)
		}
	}
}

func TestFilesArriveUnchanged(t *testing.T) {
	pieces := []string{"\n", "\n", "$", "%", "{", "}", "~", "${a}", "${NOMAD_DC}", "[", "EOT", " ", `"`, `\`, "é", "\t"}
	random := rand.New(rand.NewPCG(1, 2))

	files := map[string]string{}
	for i := range 300 {
		length := 8
		if i < 4 {
			length = 5000
		}

		var text strings.Builder
		for range length {
			text.WriteString(pieces[random.IntN(len(pieces))])
		}
		files[fmt.Sprint("f", i)] = text.String() + strings.Repeat("\n", i%2)
	}

	g := checkFilesArrive(t, files)
	if got, want := g.DockerFeature(), "more than 100 templates"; got != want {
		t.Errorf("the group needs %q of its node, want %q", got, want)
	}
	if strings.Contains(g.Tasks[0].Templates[0].EmbeddedTmpl, "droverGunzip") {
		t.Error("a file that fits is compressed")
	}
}

func TestLargestConfigMaps(t *testing.T) {
	tier.Slow(t, "converts several MiB")

	for _, unit := range []string{"$", "\n", "{{[", `{"a": "<b>"},`, "\xff\x00"} {
		g := checkFilesArrive(t, map[string]string{"f": strings.Repeat(unit, 1<<20/len(unit)+1)})
		if got, want := g.DockerFeature(), "a compressed template"; got != want {
			t.Errorf("%q: the group needs %q of its node, want %q", unit, got, want)
		}
	}

	files := map[string]string{}
	for i := range maxElements {
		files[fmt.Sprint("f", i)] = fmt.Sprint(i)
	}
	checkFilesArrive(t, files)

	noise := make([]byte, 800<<10)
	_, _ = rand.NewChaCha8([32]byte{}).Read(noise)
	text := jobWithFiles(map[string]string{"f": string(noise)})
	if got := output(convertText(text)); !strings.Contains(got, "move large files") {
		t.Errorf("random data: %.300s", got)
	}

	text = jobWithFiles(map[string]string{"f": strings.Repeat("a", templates.MaxOutput+1)})
	if got := output(convertText(text)); !strings.Contains(got, "move large files") {
		t.Errorf("a file that no node would decompress: %.300s", got)
	}

	bomb := templates.Template{Text: new(templates.Compressor).Template(strings.Repeat("a", templates.MaxOutput+1))}
	bomb.Text = strings.Replace(bomb.Text, "}}", "| len }}", 1)
	if _, err := bomb.Render(t.Context(), nil); err == nil {
		t.Error("decompression is not limited")
	}
}
