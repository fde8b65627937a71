package kubernetes

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
)

// TestTextSurvivesTheJobFile passes random text through the real parser, as an argument and as a file.
func TestTextSurvivesTheJobFile(t *testing.T) {
	pieces := []string{
		"$", "$", "{", "}", "%", "${X}", "~", "\n", "\n", "\n", "\r", "\t", " ", `"`, `\`, "EOT", "[", "é", "\ufeff", ",", "#",
	}
	random := rand.New(rand.NewPCG(1, 1))

	for range 500 {
		want := "x"
		for range random.IntN(12) {
			want += pieces[random.IntN(len(pieces))]
		}
		want += strings.Repeat("\n", random.IntN(2))

		data, _ := json.Marshal(want)
		quoted := strings.ReplaceAll(string(data), "\ufeff", `\ufeff`)
		container := fmt.Sprintf("args: [%s], volumeMounts: [{name: v, mountPath: /v}]",
			strings.ReplaceAll(quoted, "$", "$$"))
		r, err := convertText(deployment("volumes: [{name: v, configMap: {name: c}}]", container) +
			"---\n{apiVersion: v1, kind: ConfigMap, metadata: {name: c}, data: {f: " + quoted + "}}")
		if err != nil {
			t.Fatalf("%q: %v", want, err)
		}

		job, _ := parseJob(r.Jobs[0])
		task := job.TaskGroups[0].Tasks[0]
		arg, file := task.Config["args"].([]any)[0], task.Templates[0]
		if arg != want || file.EmbeddedTmpl != want || strings.Contains(want, file.LeftDelim) {
			t.Fatalf("%q became the argument %q and the template %q with %s", want, arg, file.EmbeddedTmpl,
				file.LeftDelim)
		}
	}
}

func TestExpand(t *testing.T) {
	lookup := func(name string) (text, bool) { return "$(A)1", name == "A" }
	for in, want := range map[string]text{
		"$(A)-$(A)": "$(A)1-$(A)1", "$$(A)": "$(A)", "$$$(A)": "$$(A)1", "$(B)": "$(B)", "$(A": "$(A", "$A$": "$A$",
		"$(echo $$)": "$(echo $$)", "$()": "$()",
	} {
		if got := newConverter(Input{}).expand(position{}, in, lookup); got != want {
			t.Errorf("%s: got %q, want %q", in, got, want)
		}
	}
}

func TestSecretPathIsNotNormalized(t *testing.T) {
	const volume = `volumes: [{name: v, secret: {secretName: s, items: [{key: k, path: "f\u0307"}]}}]`
	_, err := convertText(deployment(volume, "volumeMounts: [{name: v, mountPath: /v}]"))
	if !strings.Contains(fmt.Sprint(err), "normalization form C") {
		t.Errorf("got %v, want a refusal", err)
	}
}
