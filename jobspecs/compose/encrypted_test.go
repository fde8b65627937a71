package compose

import (
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/drover-io/drover/jobspecs"
	"github.com/drover-io/drover/jobspecs/sops"
)

func sopsSample(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile("../sops/testdata/" + name)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// convertEncrypted converts a project with the key of the samples, and checks that no secret is visible.
func convertEncrypted(t *testing.T, files map[string]string, edits ...func(*Input)) (*Result, error) {
	t.Helper()
	in := inputToApply(t, files)
	in.Decrypt = sops.ClusterKey(sopsSample(t, "keys.txt")).Decrypt
	for _, edit := range edits {
		edit(&in)
	}

	r, err := Convert(t.Context(), in)
	visible := fmt.Sprint(err)
	if err == nil {
		inputs := jobspecs.Inputs{BaseDir: in.Dir}
		for name := range r.Vars {
			inputs.Vars = append(inputs.Vars, name+"=x")
		}
		job, diags := jobspecs.Parse(jobspecs.Source{Data: r.Job}, inputs)
		if diags.HasErrors() {
			t.Fatalf("%v\n%s", diags, r.Job)
		}
		visible = fmt.Sprint(string(r.Job), notesText(r), job.TaskGroups)
	}
	if strings.Contains(visible, "sesame") || shownMarker.MatchString(visible) {
		t.Errorf("a secret or a placeholder is visible:\n%s", visible)
	}
	return r, err
}

// storedValues returns the distinct values of variables.
func storedValues(variables map[string]map[string]string) string {
	var values []string
	for _, items := range variables {
		values = slices.AppendSeq(values, maps.Values(items))
	}
	slices.Sort(values)
	return strings.Join(slices.Compact(values), "|")
}

func TestEncryptedValuesAreVersionedSecrets(t *testing.T) {
	all, one := sopsSample(t, "all.env"), sopsSample(t, "one.env")
	const values = "db://sesame4@db:5432|sesame\nthree|sesame $2 # x|sesame one|xsesame one"

	for name, tt := range map[string]struct {
		files map[string]string
		want  string
	}{
		"env_file": {map[string]string{"e": all, "compose.yml": shopWeb + "    env_file: e"}, "1|" + values},
		"binary": {
			map[string]string{"e": sopsSample(t, "binary.env.enc"), "compose.yml": shopWeb + "    env_file: e"},
			"1|" + values,
		},
		".env": {map[string]string{".env": all, "compose.yml": `services:
  web:
    image: app:${TAG_unencrypted}
    environment: [GREETING, "X=a${QUOTED}${EMPTY}", "Y=${DERIVED_unencrypted}"]
    command: serve $URL
    configs: [c]
configs: {c: {content: "$LINES"}}`}, values},
		"derived in another file": {map[string]string{
			".env": one, "e": "C=$A!", "compose.yml": shopWeb + "    env_file: e",
		}, "sesame1!"},
		"included project": {map[string]string{
			"compose.yml": "include: [sub/c.yml]", "sub/.env": all,
			"sub/c.yml": "services: {web: {image: 'app:${TAG_unencrypted}', environment: {X: $QUOTED}}}",
		}, "sesame $2 # x"},
		"secrets": {map[string]string{
			".env": one, "s.yaml": sopsSample(t, "suffix.yaml"),
			"compose.yml": shopWeb + "    secrets: [a, b]\n" +
				"secrets: {a: {file: s.yaml, x-drover: {decrypt: true}}, b: {environment: B}}",
		}, sopsSample(t, "suffix.yaml.plain") + "|sesame2"},
	} {
		t.Run(name, func(t *testing.T) {
			r, err := convertEncrypted(t, tt.files)
			if err != nil {
				t.Fatal(err)
			}
			if got := storedValues(r.Values); got != tt.want {
				t.Errorf("got %q, want %q", got, tt.want)
			}

			// A job file does not show them either.
			r, err = convertEncrypted(t, tt.files, func(in *Input) { in.Apply = false })
			if err != nil || strings.Contains(string(r.Job), "s.yaml") {
				t.Errorf("got %v and %+v", err, r)
			}
		})
	}
}

func TestPasswordWithAnEncryptedPartIsVersioned(t *testing.T) {
	files := map[string]string{
		"a.env": sopsSample(t, "one.env"), "b.env": "DB_PASSWORD=x$A",
		"compose.yml": shopWeb + "    environment: [DB_PASSWORD]",
	}
	both := func(in *Input) { in.EnvFiles = []string{in.Dir + "/a.env", in.Dir + "/b.env"} }
	r, err := convertEncrypted(t, files, both)
	if err != nil || storedValues(r.Values) != "xsesame1" {
		t.Errorf("got %v and %+v", err, r)
	}
}

func TestJobFileDeclaresOnlyUsedValues(t *testing.T) {
	files := map[string]string{".env": sopsSample(t, "one.env"), "compose.yml": shopWeb + "    environment: [B]"}
	r, err := convertEncrypted(t, files, func(in *Input) { in.Apply = false })
	if err != nil || !slices.Equal(sorted(r.Vars), []string{"b"}) {
		t.Errorf("got %v and %+v", err, r)
	}
}

func TestEncryptedInputThatIsRefused(t *testing.T) {
	one := sopsSample(t, "one.env")
	value := strings.TrimPrefix(strings.Fields(one)[0], "A=")
	const decrypted = "secrets: [s]\nsecrets: {s: {file: e, x-drover: {decrypt: true}}}"

	for name, tt := range map[string]struct{ file, text, keys, want string }{
		"deleted line":   {".env", one[strings.Index(one, "B="):], "", "does not match its MAC"},
		"other key":      {"e", sopsSample(t, "foreign.env"), decrypted, "no age key"},
		"YAML":           {"e", sopsSample(t, "all.yaml"), "env_file: e", "--input-type dotenv"},
		"dollar sign":    {".env", sopsSample(t, "unset.env"), "", "single quotes"},
		"profiles":       {".env", sopsSample(t, "profiles.env"), "", "COMPOSE_PROFILES is encrypted"},
		"visible key":    {".env", one, "hostname: $A", "${A} is encrypted"},
		"network":        {".env", one, "networks: [n]\nnetworks: {n: {name: $A}}", "${A} is encrypted"},
		"host":           {".env", one, "x-drover: {hosts: [$A], port: 80}", "visible in the job"},
		"key with type":  {".env", one, "mem_limit: $A", "leave it unencrypted"},
		"misspelled key": {"e", one, strings.Replace(decrypted, "decrypt", "decript", 1), "unknown key"},
		"a Compose file": {"e", "", "command: ['" + value + "']\nsops: {}", "cannot be encrypted"},
	} {
		_, err := convertEncrypted(t, map[string]string{tt.file: tt.text, "compose.yml": shopWeb + "    " + tt.keys})
		if err == nil || !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%s: got %v, want %q", name, err, tt.want)
		}
	}

	named := map[string]string{".env": one, "compose.yml": strings.Replace(shopWeb, "shop", "$A", 1)}
	if _, err := convertEncrypted(t, named); err == nil || !strings.Contains(err.Error(), "${A} is encrypted") {
		t.Errorf("the project's name: got %v", err)
	}
	if _, _, err := ReadEnv([]Source{{Name: "e", Text: []byte(one)}}, nil); err == nil {
		t.Error("ReadEnv returns ciphertext")
	}
}

func TestInputThatStaysEncrypted(t *testing.T) {
	one, foreign := sopsSample(t, "one.env"), sopsSample(t, "foreign.env")
	value := strings.TrimPrefix(strings.Fields(one)[0], "A=")
	_, identity, _ := strings.Cut(sopsSample(t, "keys.txt"), "AGE-SECRET-KEY-")
	keys := sops.ClusterKey("AGE-SECRET-KEY-" + identity)
	const secret = "secrets: [s]\nsecrets: {s: {file: e}}"
	base := "services: {b: {user: '" + value + "'}}"
	declined := strings.Replace(secret, "e}", "e, x-drover: {decrypt: false}}", 1)

	// A run from Git succeeds if refusal is empty.
	for name, tt := range map[string]struct{ file, text, keys, note, refusal string }{
		"mount":          {"e", one, "volumes: ['./e:/e:ro']", "", ""},
		"config":         {"e", one, "configs: [c]\nconfigs: {c: {file: e}}", "", ""},
		"secret":         {"e", one, secret, "x-drover: {decrypt: true}", "x-drover: {decrypt: true}"},
		"declined":       {"e", one, declined, "", ""},
		"foreign secret": {"e", foreign, secret, "x-drover: {decrypt: true}", ""},
		"comment":        {".env", "# A=" + value, "", "", ""},
		"no key":         {".env", foreign, "", "is not decrypted", "no age key"},
		"no metadata":    {"e", "A=" + value, "env_file: e", "is not decrypted", "metadata is missing"},
		"extends":        {"e", base, "extends: {file: e, service: b}", "SOPS", "SOPS"},
	} {
		files := map[string]string{tt.file: tt.text, "compose.yml": shopWeb + "    " + tt.keys}
		r, err := convertEncrypted(t, files)
		if err != nil || !strings.Contains(notesText(r), tt.note) {
			t.Fatalf("%s: got %v and %+v, want the note %q", name, err, r, tt.note)
		}
		if strings.HasPrefix(tt.keys, "secrets") && storedValues(r.Values) != tt.text {
			t.Errorf("%s: the service gets %v", name, r.Values)
		}

		_, err = convertEncrypted(t, files, func(in *Input) { in.SetCommand, in.Recipient = "set", keys.Recipient })
		if (err == nil) != (tt.refusal == "") || !strings.Contains(fmt.Sprint(err), tt.refusal) {
			t.Errorf("%s from Git: got %v, want %q", name, err, tt.refusal)
		}
	}
}

// Unlike Compose, `sops exec-env` gives a dollar sign no meaning.
func TestEnvironmentOverridesAnEncryptedFile(t *testing.T) {
	text := sopsSample(t, "unset.env")
	name, _, _ := strings.Cut(text, "=")
	files := map[string]string{".env": text, "compose.yml": shopWeb + "    environment: [" + name + "]"}

	r, err := convertEncrypted(t, files, func(in *Input) { in.Environ = []string{name + "=given"} })
	if err != nil || !strings.Contains(fmt.Sprint(string(r.Job), r.Values), "given") {
		t.Errorf("got %v and %+v", err, r)
	}
}
