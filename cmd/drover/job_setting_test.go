package main

import (
	"cmp"
	"encoding/json"
	"io"
	"strings"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/api/deploy"
	"github.com/drover-io/drover/state"
)

type settingChange = deploy.SettingChange

func (h *storyCluster) storedJob(id string) *state.Job {
	h.t.Helper()
	j, _, err := h.api.Job(h.t.Context(), id, api.QueryOptions{})
	if err != nil {
		h.t.Fatal(err)
	}
	return j.Job
}

// changeSetting makes a change as the web UI does. It checks that the response contains want, and that only the
// fields whose paths contain one of the words in changed differ afterward.
func (h *storyCluster) changeSetting(id string, change settingChange, want, changed string) {
	h.t.Helper()
	before := h.storedJob(id)
	change.JobModifyIndex = cmp.Or(change.JobModifyIndex, before.JobModifyIndex)
	body, _ := json.Marshal(change)
	header := map[string][]string{api.TokenHeader: {h.token}}
	req, err := h.api.RawRequest(h.t.Context(), "PUT", "/v1/jobs/setting/"+id, header, body)
	if err != nil {
		h.t.Fatal(err)
	}
	res, err := h.api.RawDo(req)
	if err != nil {
		h.t.Fatal(err)
	}
	defer res.Body.Close()

	text, _ := io.ReadAll(res.Body)
	if !strings.Contains(string(text), want) || strings.Contains(string(text), "no stored job file") {
		h.t.Errorf("%+v: got %s, want %q", change, text, want)
	}
	for _, d := range state.DiffJobs(before, h.storedJob(id)) {
		expected := false
		for word := range strings.FieldsSeq(changed) {
			expected = expected || strings.Contains(d.Path, word)
		}
		if !expected {
			h.t.Errorf("%+v also changed %+v", change, d)
		}
	}
}

const isChanged = `"Changed":true`

func TestSettingsOfDeployedJob(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready().asDeveloper()
		h.pipe("", "deploy "+kubeImage+" --name shop --port 80 --env MODE=a --count 2 --detach", 0, "")
		h.pipe("", "deploy "+kubeImage+" --name blog --port 80 --host blog.test --detach", 0, "")
		tasks := []string{"shop/shop"}

		h.changeSetting("shop", settingChange{Group: "shop", AddHost: "a.test"}, isChanged, "ingress")
		h.changeSetting("shop", settingChange{Group: "shop", AddHost: "b.test", Like: "a.test"}, isChanged, "ingress")
		h.changeSetting("shop", settingChange{Group: "shop", AddHost: "blog.test", Like: "a.test"}, "conflict", "")
		h.changeSetting("shop", settingChange{Group: "shop", RemoveHost: "a.test", JobModifyIndex: 1}, "meantime", "")
		h.changeSetting("shop", settingChange{Group: "shop", RemoveHost: "a.test", SetEnv: "A"}, "exactly one", "")
		h.changeSetting("shop", settingChange{Group: "shop", RemoveHost: "a.test"}, isChanged, "ingress")

		h.changeSetting("shop", settingChange{Tasks: tasks, SetEnv: "MODE", Value: "b"}, isChanged, "MODE")
		h.changeSetting("shop", settingChange{Tasks: tasks, SetEnv: "OLD", Value: "plain"}, isChanged, "OLD")
		for _, name := range []string{"KEY", "OLD"} {
			secret := settingChange{Tasks: tasks, SetEnv: name, Value: "sesame", Secret: true}
			h.changeSetting("shop", secret, isChanged, "template OLD")
		}
		h.pipe("", "job env list shop", 0, "OLD") // the plain value no longer hides it
		h.changeSetting("shop", settingChange{Tasks: tasks, RemoveEnv: "OLD"}, isChanged, "template")
		h.wantEnvFile("shop", "shop", "map[KEY:sesame]")

		h.pipe("", "job env set shop KEY=second --detach", 0, "")
		h.pipe("", "deploy --name shop --check-path /up --detach", 0, "") // needs a source that describes the job
		h.pipe("", "job inspect shop", 0, "b.test")
		h.wantEnvFile("shop", "shop", "map[KEY:second]")

		h.changeSetting("shop", settingChange{Tasks: tasks, RemoveEnv: "KEY"}, isChanged, "template")
		h.pipe("", "job env list shop", 0, "no values")
		h.pipe("", "job stop shop --yes --detach", 0, "")
		h.changeSetting("shop", settingChange{Tasks: tasks, RemoveEnv: "MODE"}, "is stopped", "")
	})
}

func TestSettingsOfStacks(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready().asDeveloper()
		const image = ": {image: " + kubeImage
		h.file(".env", "KEY=first")
		h.file("compose.yml", "name: shop\nservices:\n  web"+image+
			", env_file: .env, x-drover: {hosts: [a.test], port: 80}}"+
			"\n  api"+image+", env_file: .env, expose: [80], "+
			"labels: ['traefik.http.routers.api.rule=Host(`api.test`)']}")
		h.pipe("", "apply -f $TMP/compose.yml", 0, "")

		h.changeSetting("shop", settingChange{Group: "web", AddHost: "b.test", Like: "a.test"}, isChanged, "ingress")
		h.changeSetting("shop", settingChange{Group: "api", AddHost: "c.test", Like: "api.test"}, isChanged, "tags")
		h.pipe("", "deploy "+kubeImage+" --name blog --port 80 --host blog.test --detach", 0, "")
		const taken = "already a host name of job"
		h.changeSetting("shop", settingChange{Group: "api", AddHost: "Blog.test", Like: "api.test"}, taken, "")
		h.changeSetting("blog", settingChange{Group: "blog", AddHost: "api.test", Like: "blog.test"}, taken, "")

		secret := settingChange{Tasks: []string{"web/web"}, SetEnv: "NEW", Value: "sesame", Secret: true}
		h.changeSetting("shop", secret, isChanged, "template NEW")
		h.wantEnvFile("shop", "web", "map[KEY:first NEW:sesame]")
		h.wantEnvFile("shop", "api", "map[KEY:first]")
		h.pipe("", "stack revert shop --to 2", 1, "NEW removed") // the node cannot run containers
		h.wantEnvFile("shop", "web", "map[KEY:first]")

		h.pipe("", "apply -f $TMP/compose.yml", 0, "")
		if job := h.must("job", "inspect", "shop"); strings.Contains(job, "b.test") || strings.Contains(job, "c.test") {
			t.Errorf("the apply has kept a host name:\n%s", job)
		}

		h.file("site.yaml", kubeSecret("password: sesame")+kubeConfigMap("a")+kubeWorkload("Deployment", "site")+
			"---\n{apiVersion: v1, kind: Service, metadata: {name: site}, "+
			"spec: {selector: {app: site}, ports: [{port: 80}]}}"+
			"\n---\n{apiVersion: networking.k8s.io/v1, kind: Ingress, metadata: {name: site}, "+
			"spec: {rules: [{host: k.test, http: {paths: [{path: /, pathType: Prefix, "+
			"backend: {service: {name: site, port: {number: 80}}}}]}}]}}\n")
		const apply = "apply -f $TMP/site.yaml --stack site"
		h.pipe("", apply, 0, "")
		applied := h.storedJob("site")
		tasks := []string{"site/" + applied.TaskGroups[0].Tasks[0].Name}

		h.changeSetting("site", settingChange{Group: "site", AddHost: "l.test", Like: "k.test"}, isChanged, "tags")
		h.changeSetting("site", settingChange{Group: "site", RemoveHost: "k.test"}, isChanged, "tags")
		h.changeSetting("site", settingChange{Tasks: tasks, SetEnv: "LEVEL", Value: "debug"}, isChanged, "LEVEL")
		if state.SameWork(applied, h.storedJob("site"), "site") {
			t.Error("a new value does not replace the pods")
		}
		h.pipe("", apply, 0, "")
		if diff := state.DiffJobs(applied, h.storedJob("site")); len(diff) > 0 {
			t.Errorf("the apply has kept %+v", diff)
		}
	})
}

func TestReplacedSecretStaysSecret(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready().asDeveloper()
		h.file(".env", "DB_PASSWORD=first\nAPI_TOKEN=second")
		h.file("web.env", "KEY=third")
		h.file("compose.yml", "name: shop\nservices:\n  web: {image: "+kubeImage+", env_file: web.env, environment: "+
			"{DB_PASSWORD: '${DB_PASSWORD}', API_TOKEN: '${API_TOKEN}', URL: 'pg://u:${DB_PASSWORD}@db/${API_TOKEN}'}}")
		h.pipe("", "apply -f $TMP/compose.yml", 0, "")
		set := func(name, value, want, changed string) {
			t.Helper()
			change := settingChange{Tasks: []string{"web/web"}, SetEnv: name, Value: value}
			h.changeSetting("shop", change, want, changed)
		}
		url := func() string { return h.storedJob("shop").TaskGroups[0].Tasks[0].Env["URL"] }

		moved := strings.Replace(url(), "@db", "@db2", 1)
		set("URL", moved, isChanged, "URL")
		if url() != moved || !strings.Contains(moved, "${secret.") {
			t.Errorf("got %q, want the references in %q", url(), moved)
		}

		set("URL", "pg://u:sesame"+moved[strings.Index(moved, "@"):], "not expanded", "")
		set("URL", "pg://u:sesame@db/x", isChanged, "template URL")
		set("KEY", "sesame", isChanged, "template")
		h.wantEnvFile("shop", "web", "map[KEY:sesame URL:pg://u:sesame@db/x]")
		if job := h.must("job", "inspect", "shop"); strings.Contains(job, "sesame") {
			t.Errorf("the job has a secret:\n%s", job)
		}
	})
}
