package kubernetes

import (
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/google/go-cmp/cmp"
	"go.yaml.in/yaml/v3"

	"github.com/drover-io/drover/internal/testing/tier"
	"github.com/drover-io/drover/jobspecs"
	"github.com/drover-io/drover/jobspecs/jobcheck"
	"github.com/drover-io/drover/state"
)

// password is the value of all Secrets in the tests.
const password, encodedPassword = "sesame-4711", "c2VzYW1lLTQ3MTE"

func parseJob(j Job) (*state.Job, error) {
	job, diags := jobspecs.Parse(jobspecs.Source{Name: j.File, Data: j.HCL}, jobspecs.Inputs{})
	if job == nil {
		return nil, fmt.Errorf("%v", diags)
	}
	if problems, _ := jobcheck.Check(job); len(problems) > 0 {
		return nil, problems[0]
	}
	return job, nil
}

func convertText(text string, skip ...string) (*Result, error) {
	return Convert(Input{
		Files: []Source{{"app.yaml", []byte(text)}}, Skip: skip, DefaultCaps: state.DefaultCapabilities(),
		Parse: parseJob,
	})
}

func mustConvert(t testing.TB, text string, skip ...string) *Result {
	t.Helper()
	r, err := convertText(text, skip...)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// output returns everything that a user sees of a conversion.
func output(r *Result, err error) string {
	if err != nil {
		return err.Error() + "\n"
	}

	var out strings.Builder
	for _, j := range r.Jobs {
		fmt.Fprintf(&out, "== %s\n%s", j.File, j.HCL)
	}
	for _, v := range r.Variables {
		fmt.Fprintf(&out, "== variable %s/%s: %s\n", v.Namespace, v.Path, sorted(v.Items))
	}
	for _, n := range r.Notes {
		fmt.Fprintf(&out, "-- %s: %s\n", n.At, strings.Join(append([]string{n.Text}, n.Run...), "\n   $ "))
	}
	return out.String() + string(r.Agent)
}

func examples(t testing.TB) []string {
	files, err := filepath.Glob("testdata/*.yaml")
	if len(files) == 0 {
		t.Fatal("no examples: ", err)
	}
	return files
}

func TestExamples(t *testing.T) {
	for _, file := range examples(t) {
		r, err := convertText(readFile(t, file))
		if (err != nil) != strings.Contains(file, "refused") {
			t.Errorf("%s: error %v", file, err)
		}

		got := output(r, err)
		golden(t, strings.TrimSuffix(file, ".yaml")+".txt", got)
		if strings.Contains(got, password) || strings.Contains(got, encodedPassword) {
			t.Errorf("%s: the output has the value of a Secret", file)
		}
	}
}

func TestFilesAsPeopleSaveThem(t *testing.T) {
	text := readFile(t, "testdata/pod.yaml")
	documents := strings.Split(text, "---\n")
	slices.Reverse(documents)

	var items []string
	for _, d := range documents {
		var value any
		if err := yaml.Unmarshal([]byte(d), &value); err != nil {
			t.Fatal(err)
		}
		data, _ := json.MarshalIndent(value, "", "\t")
		items = append(items, strings.ReplaceAll(string(data), "🐑", `\ud83d\udc11`))
	}

	wide := []byte{0xff, 0xfe}
	for _, unit := range utf16.Encode([]rune(text)) {
		wide = append(wide, byte(unit), byte(unit>>8))
	}

	want := mustConvert(t, text)
	for name, variant := range map[string]string{
		"CRLF":            strings.ReplaceAll(text, "\n", "\r\n"),
		"byte order mark": "\ufeff" + text,
		"concatenated":    strings.Join(documents, "---\n\ufeff"),
		"UTF-16":          string(wide),
		"empty documents": "---\n" + strings.Join(documents, "---\n# Source: x\n---\n{}\n---\n") + "---\n",
		"JSON stream":     strings.Join(items, "\n"),
		"JSON list":       `{"apiVersion": "v1", "kind": "List", "items": [` + strings.Join(items, ",") + "]}",
	} {
		got, err := convertText(variant)
		if diff := cmp.Diff(want, got); err != nil || diff != "" || !IsManifest([]byte(variant)) {
			t.Errorf("%s: error %v, difference:\n%.500s", name, err, diff)
		}
	}
}

func TestFilesThatAreNotTextAreNotSkipped(t *testing.T) {
	text := deployment("", "")
	for data, want := range map[string]string{
		strings.Join(strings.Split(text, ""), "\x00"): "UTF-16 without a byte order mark",
		"#\n# caf\xe9\n" + text:                       "app.yaml:2",
	} {
		if _, err := convertText(data); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.20q: got %v, want %s", data, err, want)
		}
	}
}

// deployment returns the Deployment web, with further fields of its pod and its container.
func deployment(pod, container string) string {
	return fmt.Sprintf(`---
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  template:
    metadata: {labels: {app: web}}
    spec: {containers: [{name: main, image: nginx, %s}], %s}
`, container, pod)
}

// service returns the Service web, with annotations and further fields of its spec.
func service(annotations, spec string) string {
	return fmt.Sprintf(`---
apiVersion: v1
kind: Service
metadata: {name: web, annotations: {%s}}
spec: {selector: {app: web}, ports: [{port: 8080}], %s}
`, annotations, spec)
}

func TestExportEqualsOriginal(t *testing.T) {
	// Of the defaults that an export spells out, only this one has an effect when it is written.
	want := mustConvert(t, deployment("", "imagePullPolicy: Always")+service("", ""))
	got := mustConvert(t, readFile(t, "testdata/exported.yaml"))
	if diff := cmp.Diff(want.Jobs, got.Jobs); diff != "" {
		t.Error(diff)
	}
}

func TestBadInput(t *testing.T) {
	const secret = "apiVersion: v1\nkind: Secret\nmetadata: {name: s}\n"

	aliases, doubling := secret+"a0: &a0 [x, x]\n", "{name: V, value: x}"
	for i := range 40 {
		aliases += fmt.Sprintf("a%d: &a%[1]d [*a%d, *a%[2]d]\n", i+1, i)
		doubling += `, {name: V, value: "$(V)$(V)"}`
	}
	nested := strings.Repeat("[", 200) + strings.Repeat("]", 200)

	for _, tt := range []struct{ input, want string }{
		{aliases, "too large once its aliases"},
		{secret + "a: &a [*a]", "nested more than 100 levels"},
		{secret + "a: " + nested, "app.yaml:4: values are nested"},
		{secret + "a: [" + strings.Repeat("1,", maxSeparators), "lines and list elements"},
		{secret + strings.Repeat("#", MaxInputBytes), "exceeds 16 MiB"},
		{deployment("", "env: ["+doubling+"]"), "longer than 128 KiB"},
		{deployment("", "resources: {limits: {cpu: 1e999999999}}"), "limits.cpu: invalid value"},
		{secret + "stringData:\n  p: *" + password, "unknown anchor"},
		{secret + "stringData: {p:" + password + "}", "app.yaml:4: Secret/s: stringData: invalid key"},
		{secret + "data: {p: " + password + "}", "data.p: is not valid base64"},
		{secret + "data:\n\tp: x", "app.yaml:5: invalid YAML"},
		{secret + "data:\n\u00a0 p: x", "the line has a no-break space"},
		{secret + "data:\u00a0{}\ntype: a", "app.yaml:4: the line has a no-break space"},
		{"```yaml\n" + secret + "```\n", "app.yaml:1: the line is the fence of a Markdown code block"},
		{secret + secret, "separate objects with a line ---"},
		{secret + "{{- if .Values.x }}\n", "helm template"},
		{"kind: Secret\nmetadata: {name: s}", "apiVersion: is required"},
		{deployment("", "ports: [{containerPort: 8080}]") +
			strings.Replace(service("", "type: NodePort"), "8080", "8080, protocol: UDP", 1),
			"also publish TCP port 8080"},
		{deployment("", "") + strings.Replace(service("", "type: LoadBalancer, loadBalancerSourceRanges: [10.0.0.0/8]"),
			"8080", "8080, protocol: UDP", 1), "cannot be enforced for UDP"},
		{deployment("", "") + deployment("", ""), "already defined at app.yaml:2"},
	} {
		_, err := convertText(tt.input)
		if got := fmt.Sprint(err); !strings.Contains(got, tt.want) || strings.Contains(got, password) {
			t.Errorf("error %.300q, want %q", got, tt.want)
		}
	}
}

// Each error's --skip flag must remove that error.
func TestSuggestedSkipsWork(t *testing.T) {
	text := readFile(t, "testdata/refused.yaml")
	_, err := convertText(text)
	all, _ := errors.AsType[Errors](err)

	tried := 0
	for _, e := range all {
		if _, flag, found := strings.Cut(e.Remedy, "--skip "); found {
			tried++
			_, err := convertText(text, strings.Trim(strings.Fields(flag)[0], "',;"))
			if left, _ := errors.AsType[Errors](err); slices.Contains(left, e) {
				t.Errorf("the error remains: %v", e)
			}
		}
	}
	if tried < 15 {
		t.Errorf("only %d errors suggest --skip", tried)
	}
}

func TestSkippedVolumeIsNotAnEmptyDirectory(t *testing.T) {
	text := deployment("volumes: [{name: v, iscsi: {lun: 1}}]", "volumeMounts: [{name: v, mountPath: /data}]")
	if job := string(mustConvert(t, text, "iscsi").Jobs[0].HCL); strings.Contains(job, "/data") {
		t.Errorf("the volume is mounted:\n%s", job)
	}
}

func TestOtherFormatsAreNotManifests(t *testing.T) {
	const embedded = "\n  apiVersion: v1\n  kind: Pod\n"
	for _, text := range []string{
		"  job \"a\" {\n  data = <<EOT" + embedded + "EOT\n}",
		"services: {}\nx-pod:" + embedded,
		`{"Path": "a", "Items": {"apiVersion": "v1", "kind": "Pod"}}`,
	} {
		if IsManifest([]byte(text)) {
			t.Errorf("%q is taken for a manifest", text)
		}
	}
}

func TestVariables(t *testing.T) {
	got, err := Variables(Input{Namespace: "shop", Files: []Source{{"-", []byte(deployment("unknown: 1", "") + `---
{apiVersion: v1, kind: Secret, metadata: {name: s}, data: {a: b2xk, b: /wA=}, stringData: {a: new}}
---
{apiVersion: v1, kind: ConfigMap, metadata: {name: c, namespace: other}, data: {empty: ""}}
`)}}})

	want := []Variable{
		{"shop", "secrets/s", map[string]string{"a": "new", "b:base64": "/wA="}, false},
		{"other", "configmaps/c", map[string]string{"empty": ""}, false},
	}
	if diff := cmp.Diff(want, got); err != nil || diff != "" {
		t.Errorf("error %v, difference:\n%s", err, diff)
	}
}

func FuzzConvert(f *testing.F) {
	for _, file := range examples(f) {
		f.Add(readFile(f, file))
	}

	f.Fuzz(func(t *testing.T, text string) {
		r, err := Convert(Input{Files: []Source{{"app.yaml", []byte(text)}}})
		if (r == nil) == (err == nil) {
			t.Errorf("result %v with error %v", r, err)
		}
	})
}

// TestEveryValueCanBeWrong replaces each value of the examples in turn.
func TestEveryValueCanBeWrong(t *testing.T) {
	replacements := []yaml.Node{
		{Kind: yaml.ScalarNode, Tag: nullTag}, {Kind: yaml.ScalarNode, Value: "0"}, {Kind: yaml.MappingNode},
		{Kind: yaml.SequenceNode, Content: []*yaml.Node{{Kind: yaml.MappingNode}}},
	}

	for _, file := range examples(t) {
		documents, _ := parse([]byte(readFile(t, file)))
		check := func() {
			c := newConverter(Input{})
			c.load(c.appendObjects(nil, file, &yaml.Node{Kind: yaml.SequenceNode, Content: documents}, nil))
			if r, err := c.convert(); (r == nil) == (err == nil) {
				t.Fatalf("result %v with error %v", r, err)
			}
		}

		var replace func(*yaml.Node)
		replace = func(n *yaml.Node) {
			for i, child := range n.Content {
				if n.Kind == yaml.MappingNode && i%2 == 0 {
					continue
				}
				for k := range tier.Repeats(len(replacements), 1) {
					n.Content[i] = &replacements[k]
					check()
				}
				n.Content[i] = child
				replace(child)
			}
		}
		replace(&yaml.Node{Content: documents})
	}
}

func BenchmarkThousandObjects(b *testing.B) {
	const container = "envFrom: [{configMapRef: {name: web}}], readinessProbe: {httpGet: {port: 8080}}"
	application := deployment("", container) + service("", "") + ingress("", "") +
		"---\n{apiVersion: v1, kind: ConfigMap, metadata: {name: web}, data: {MODE: production}}\n"

	var text strings.Builder
	for i := range 250 {
		text.WriteString(strings.ReplaceAll(application, "web", fmt.Sprint("web", i)))
	}

	for b.Loop() {
		if got := len(mustConvert(b, text.String()).Jobs); got != 250 {
			b.Fatalf("%d jobs, want 250", got)
		}
	}
}
