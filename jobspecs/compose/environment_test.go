package compose

import (
	"fmt"
	"strings"
	"testing"

	"github.com/compose-spec/compose-go/v2/types"
)

func TestEveryValueOfAnEnvFileIsStored(t *testing.T) {
	for _, saved := range savedEnv("HOOK=https://chat/sesame\nPAT=sesame\u00e9\nEMPTY=\n") {
		r, task := appliedTask(t, map[string]string{
			".env":        saved,
			"compose.yml": shopWeb + "    env_file: .env\n    secrets: [a]\nsecrets: {a: {environment: PAT}}",
		})

		const want = "map[value:sesame\u00e9] map[HOOK:https://chat/sesame PAT:sesame\u00e9]"
		got := fmt.Sprint(itemsOf(r, "secret", "a"), itemsOf(r, envFileLabel, "web"))
		if value, set := task.Env["EMPTY"]; got != want || !set || value != "" {
			t.Errorf("%q: got %v and %v", saved, got, task.Env)
		}
	}
}

func TestVisibleValuesAreNamed(t *testing.T) {
	r, _ := appliedTask(t, map[string]string{
		".env": "HOOK=a\nMODE=b\nURL=pg://bob:sesame1@db\nPG=sesame2\nDB_PASSWORD=sesame3\nUNUSED=c\n",
		"compose.yml": shopWeb +
			"    environment: [A=$HOOK, MODE, B=$URL, PGPASSWORD=$PG, DB_PASSWORD, \"C=${DEFAULT:-d}\"]",
	})
	if !strings.Contains(notesText(r), "the values of HOOK, MODE, URL are visible") {
		t.Errorf("got notes:\n%s", notesText(r))
	}
}

func TestEnvFilesOfIncludedProjects(t *testing.T) {
	for _, saved := range savedEnv("PIN=sesame\u00e9\nTAG=2\n") {
		for _, entry := range []string{"web/compose.yml", "{path: [web/compose.yml], env_file: web/.env}"} {
			r, task := appliedTask(t, map[string]string{
				"compose.yml": "name: shop\ninclude: [" + entry + "]", "web/.env": saved,
				"web/compose.yml": "services: {web: {image: 'app:$TAG', secrets: [a]}}\n" +
					"secrets: {a: {environment: PIN}}",
			})
			if task.Config["image"] != "app:2" || itemsOf(r, "secret", "a")["value"] != "sesame\u00e9" {
				t.Errorf("%q: got %v and %v", saved, task.Config["image"], r.Values)
			}
		}
	}

	_, err := Convert(t.Context(), inputToApply(t, map[string]string{
		"compose.yml": "include: [a/compose.yml]", "a/compose.yml": "include: [b/compose.yml]",
		"a/b/compose.yml": shopWeb, "a/b/.env": "A=1\rB=2\r",
	}))
	if !strings.Contains(fmt.Sprint(err), "with LF or CRLF") {
		t.Errorf("got %v, want the nested file refused", err)
	}
}

func TestEnvFileValuesAreVersioned(t *testing.T) {
	r, task := appliedTask(t, map[string]string{
		".env": "DB_PASSWORD=sesame1", "web.env": "A_TOKEN=sesame2\nMODE=sesame3\nOWN=sesame4",
		"compose.yml": shopWeb + "    env_file: web.env\n    environment: [OWN=a, DB_PASSWORD]",
	})

	const want = "map[A_TOKEN:sesame2 MODE:sesame3] map[DB_PASSWORD:sesame1] a"
	got := fmt.Sprint(itemsOf(r, envFileLabel, "web"), itemsOf(r, secretLabel, "web"), " ", task.Env["OWN"])
	if got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

// itemsOf returns the items of a service's or a secret's variable.
func itemsOf(r *Result, kind, name string) map[string]string {
	c := converter{project: &types.Project{Name: r.Name}}
	return r.Values[c.versionedPath(kind, name)]
}

// savedEnv returns a text as various editors save it.
func savedEnv(text string) []string {
	utf16 := "\xff\xfe"
	for _, r := range text {
		utf16 += string([]byte{byte(r), 0})
	}
	return []string{text, utf16, "\ufeff" + text, strings.ReplaceAll(text, "\n", "\r")}
}
