package compose

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/drover-io/drover/jobspecs"
	"github.com/drover-io/drover/jobspecs/templates"
	"github.com/drover-io/drover/state"
)

const shopWeb = "name: shop\nservices:\n  web:\n    image: app:1\n"

// inputToApply writes the files of a project, whose secret values all contain "sesame".
func inputToApply(t *testing.T, files map[string]string) Input {
	t.Helper()
	dir := t.TempDir()
	for name, text := range files {
		name = filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(name), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}

	in := projectIn(t, dir)
	in.Apply = true
	return in
}

// appliedTask converts a project, checks that no secret is visible, and returns its first task.
func appliedTask(t *testing.T, files map[string]string) (*Result, state.Task) {
	t.Helper()
	in := inputToApply(t, files)
	r, err := Convert(t.Context(), in)
	if err != nil {
		t.Fatal(err)
	}
	job, diags := jobspecs.Parse(jobspecs.Source{Data: r.Job}, jobspecs.Inputs{BaseDir: in.Dir})
	if diags.HasErrors() {
		t.Fatalf("%v\n%s", diags, r.Job)
	}

	visible := fmt.Sprint(string(r.Job), notesText(r), r.Vars, job.TaskGroups)
	if strings.Contains(visible, "sesame") || shownMarker.MatchString(visible) {
		t.Errorf("a secret or a placeholder is visible:\n%s", visible)
	}
	return r, job.TaskGroups[0].Tasks[0]
}

func TestPasswordsAreStored(t *testing.T) {
	r, task := appliedTask(t, map[string]string{
		".env": "DB_PASSWORD='/sesame $1'\nLOGIN=bob/${DB_PASSWORD}\nURL=pg://bob:sesame@2@db/shop\nPG=sesame3\n" +
			"SECRET_KEY_BASE=sesame4\nUNUSED_TOKEN=sesame5\nTOKEN_PORT=80\nTLS_KEY=./tls.key\nBYPASS=true\n",
		"web.env": "DB_PASSWORD=sesame6\nsmtp.password=sesame7\nCOPY=x${DB_PASSWORD}\n" +
			"A_PW=sesame8\nB=${A_PW}!\nMODE=a\n",
		"compose.yml": shopWeb + `    env_file: web.env
    environment: [LOGIN=$LOGIN, URL=$URL, PGPASSWORD=$PG, SECRET_KEY_BASE]
    command: serve $DB_PASSWORD
    healthcheck: {test: ping $DB_PASSWORD}
    labels: {widget: $DB_PASSWORD}
    build: {args: [UNUSED_TOKEN]}
    ports: [$TOKEN_PORT]
    volumes: ["$TLS_KEY:/key:ro"]
    init: $BYPASS
  db: {image: db, environment: {ROOT: $DB_PASSWORD}}
`})

	for name, value := range task.Env {
		for item, secret := range itemsOf(r, secretLabel, "web") {
			value = strings.ReplaceAll(value, "${secret.env."+item+"}", "<"+secret+">")
		}
		for item, secret := range itemsOf(r, envFileLabel, "web") {
			value = strings.ReplaceAll(value, "${secret.env_file."+item+"}", "<"+secret+">")
		}
		task.Env[name] = value
	}
	for name, want := range map[string]string{
		"LOGIN": "bob/</sesame $1>", "URL": "pg://bob:<sesame@2>@db/shop", "PGPASSWORD": "<sesame3>", "MODE": "<a>",
		"SECRET_KEY_BASE": "<sesame4>", "DB_PASSWORD": "<sesame6>", "smtp.password": "<sesame7>",
		"COPY": "<x/sesame $1>", "B": "<sesame8!>",
	} {
		if got := task.Env[name]; got != want {
			t.Errorf("%s: got %q, want %q", name, got, want)
		}
	}

	if diff := cmp.Diff(map[string]string{"DB_PASSWORD": "/sesame $1"}, itemsOf(r, secretLabel, "db")); diff != "" {
		t.Errorf("variable of db (-want +got):\n%s", diff)
	}
	if strings.Contains(fmt.Sprint(r.Values), "sesame5") {
		t.Error("a secret that no task uses is stored")
	}
}

func TestSecretFilesAreStored(t *testing.T) {
	r, task := appliedTask(t, map[string]string{
		".env": "PIN=sesame1\nDB_PASSWORD=sesame2\n", "text": "sesame {{\r\n", "binary": "sesame\xff", "empty": "",
		"conf/settings": "A_TOKEN=sesame3\n", "conf/sub/plain": "plain", "menu": "cafe\u0301",
		"compose.yml": shopWeb + `    secrets: [text, binary, empty, pin]
    configs: [inline]
    env_file: conf/settings
    volumes: [./.env:/app/.env, ./conf:/conf:ro, ./menu:/menu:ro]
secrets: {text: {file: text}, binary: {file: binary}, empty: {file: empty}, pin: {environment: PIN}}
configs: {inline: {content: "{{ [${DB_PASSWORD}] }}"}}
`})

	read := func(_ string, args ...string) (any, error) {
		path := args[0]
		return &templates.Variable{Path: path, Items: r.Values[path]}, nil
	}
	got := map[string]string{}
	for _, f := range task.Templates {
		out, err := templates.Template{Text: f.EmbeddedTmpl, Left: f.LeftDelim, Right: f.RightDelim}.
			Render(t.Context(), read)
		if err != nil {
			t.Errorf("%s: %v", f.EmbeddedTmpl, err)
		}
		got[f.DestPath] = string(out.Text)
	}

	for dest, want := range map[string]string{
		"secrets/text": "sesame {{\r\n", "secrets/binary": "sesame\xff", "secrets/empty": "", "secrets/pin": "sesame1",
		"secrets/local/inline": "{{ [sesame2] }}", "local/.env": "PIN=sesame1\nDB_PASSWORD=sesame2\n",
		"secrets/local/conf/settings": "A_TOKEN=sesame3\n", "secrets/local/conf/sub/plain": "plain",
		"local/menu": "cafe\u0301",
	} {
		if text, found := got[dest]; !found || text != want {
			t.Errorf("%s: got %q, %t, want %q", dest, text, found, want)
		}
	}
}

func TestSecretErrors(t *testing.T) {
	const uses = "    secrets: [a]\nsecrets:\n  a: "
	for _, c := range []struct{ env, keys, want string }{
		{"A_KEY=sesame", "    labels: {traefik.a: $A_KEY}", "compose.yml:5: web.labels: ${A_KEY} looks like a secret"},
		{"A_KEY=sesame", "    mem_limit: $A_KEY", "${A_KEY}"},
		{"A_KEY=sesame", "volumes: {a: {name: $A_KEY}}", "volumes.a.name: ${A_KEY} looks like a secret"},
		{"A=1\nA_KEY=\"sesame", "", ".env:2: invalid line"},
		{"A_KEY=sesame${", "", ".env: invalid line"},
		{"A_KEY=" + strings.Repeat("sesame", 11_000), "    env_file: .env", "would exceed 64 KiB"},
		{"", uses + "{file: missing}", "missing does not exist"},
		{"", uses + "{file: .}", "is not a regular file"},
		{"", uses + "{environment: A}", "compose.yml:7: secrets.a: the variable A is not set"},
		{"", "    volumes: [$DATA:/data]", "not set, so they are empty: DATA"},
	} {
		in := inputToApply(t, map[string]string{".env": c.env, "compose.yml": shopWeb + c.keys})
		_, err := Convert(t.Context(), in)
		if got := fmt.Sprint(err); !strings.Contains(got, c.want) || strings.Contains(got, "sesame") {
			t.Errorf("%s: got %s, want %s", c.keys, got, c.want)
		}
	}
}

func TestUnsetVariables(t *testing.T) {
	r, task := appliedTask(t, map[string]string{
		"compose.yml": shopWeb + `    environment: ["A=${DB_PASSWORD}", "B=${B:-b}", "C=${C:+c}", D]`,
	})

	delete(task.Env, "HOSTNAME")
	if diff := cmp.Diff(map[string]string{"A": "", "B": "b", "C": ""}, task.Env); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
	if !strings.Contains(notesText(r), "no value for DB_PASSWORD:") {
		t.Errorf("got notes:\n%s", notesText(r))
	}
}

func TestSecretsAreSplitLikeOtherValues(t *testing.T) {
	for command, want := range map[string]string{
		"run $TOKEN_FLAGS -v":   "[--token|sesame x|-v]",
		`run "$TOKEN_FLAGS"`:    "[--token 'sesame x']",
		`[run, "$TOKEN_FLAGS"]`: "[--token 'sesame x']",
	} {
		r, task := appliedTask(t, map[string]string{
			".env": `TOKEN_FLAGS="--token 'sesame x'"`, "compose.yml": shopWeb + "    command: " + command,
		})

		got := strings.ReplaceAll(fmt.Sprint(task.Config["args"]), " ", "|")
		for name, value := range itemsOf(r, secretLabel, "web") {
			got = strings.ReplaceAll(got, "${secret.env."+name+"}", value)
		}
		if got != want {
			t.Errorf("%s: got %s, want %s", command, got, want)
		}
	}
}

func TestOtherSourcesOfSecrets(t *testing.T) {
	for name, files := range map[string]map[string]string{
		"name without separators": {".env": "DBPW=sesame", "compose.yml": shopWeb + "    env_file: .env"},
		"env file of a stage": {
			".env.prod": "A_KEY=sesame", "compose.yml": shopWeb + "    volumes: [./.env.prod:/app/.env:ro]",
		},
		"raw env file": {
			"raw":         "# a b\r\n\r\nA_KEY=\"$sesame\r\n",
			"compose.yml": shopWeb + "    env_file: [{path: raw, format: raw}]",
		},
		"included project": {
			"compose.yml": "include: [web/compose.yml]", "web/.env": "PIN=sesame",
			"web/compose.yml": shopWeb + "    secrets: [pin]\nsecrets: {pin: {environment: PIN}}",
		},
	} {
		t.Run(name, func(t *testing.T) {
			if r, _ := appliedTask(t, files); !strings.Contains(fmt.Sprint(r.Values), "sesame") {
				t.Errorf("got %v", r.Values)
			}
		})
	}
}

func TestConversionTellsWherePasswordsAreFrom(t *testing.T) {
	in := inputToApply(t, map[string]string{
		"compose.yml": "services: {web: {image: a, env_file: web.env, environment: {A_PASSWORD: written}}}",
		"web.env":     "B_PASSWORD=sesame",
	})
	in.Apply = false
	r, err := Convert(t.Context(), in)
	if err != nil {
		t.Fatal(err)
	}

	for _, want := range []string{"the Compose file: web.A_PASSWORD;", "the environment: web.B_PASSWORD;"} {
		if !strings.Contains(notesText(r), want) {
			t.Errorf("want %q in\n%s", want, notesText(r))
		}
	}
}

func TestLoginLabelTakesHashesFromAVariable(t *testing.T) {
	const project = "services: {web: {image: web, labels: " +
		"['traefik.http.middlewares.login.basicauth.users=${DASHBOARD_PASSWORD}']}}"
	const hashed = "ann:$apr1$H6uskkkW$IgXLP6ewTrSuBkTrqE8wj/"
	for value, accepted := range map[string]bool{hashed: true, "ann:sesame": false} {
		in := inputToApply(t, map[string]string{"compose.yml": project, ".env": "DASHBOARD_PASSWORD='" + value + "'"})
		if _, err := Convert(t.Context(), in); (err == nil) != accepted {
			t.Errorf("%s: got %v", value, err)
		}
	}
}
