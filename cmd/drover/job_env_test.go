package main

import (
	"fmt"
	"maps"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/testing/tier"
)

// wantEnvFile checks the items of the env file that the only task of a group reads.
func (h *storyCluster) wantEnvFile(job, group, want string) {
	h.t.Helper()
	j, _, err := h.api.Job(h.t.Context(), job, api.QueryOptions{})
	if err != nil {
		h.t.Fatal(err)
	}
	_, templates, _ := strings.Cut(fmt.Sprint(j.Group(group).Tasks[0].Templates), "secrets/.env_file.env")
	path := regexp.MustCompile(`nomad/jobs/\w+/env-file/v-\w+`).FindString(templates)
	v, _, err := h.api.Variable(h.t.Context(), path, nil, api.QueryOptions{})
	if err != nil {
		h.t.Fatal(err)
	}
	if got := fmt.Sprint(v.Items); got != want {
		h.t.Errorf("group %s gets %s, want %s", group, got, want)
	}
}

// wantEnv checks what the first task of a group gets, as NAME=value. A name alone must be missing.
func (h *storyCluster) wantEnv(job, group string, want ...string) {
	h.t.Helper()
	j, _, err := h.api.Job(h.t.Context(), job, api.QueryOptions{})
	if err != nil {
		h.t.Fatal(err)
	}

	task, block := j.Group(group).Tasks[0], regexp.MustCompile(`droverSecretEnv "([^"]+)" false "(\w+)"`)
	env, assigned := map[string]string{}, map[string]string{}
	var references []string
	for _, m := range block.FindAllStringSubmatch(fmt.Sprint(task.Templates), -1) {
		v, _, err := h.api.Variable(h.t.Context(), m[1], nil, api.QueryOptions{})
		if err != nil {
			h.t.Fatal(err)
		}
		for name, value := range v.Items {
			references = append(references, "${secret."+m[2]+"."+name+"}", value)
		}
		if m[2] == "env_set" {
			assigned = v.Items
		} else if strings.Contains(fmt.Sprint(task.Templates), `EnvAll "`+m[1]) {
			env = v.Items
		}
	}
	for name, value := range task.Env {
		env[name] = strings.NewReplacer(references...).Replace(value)
	}
	maps.Copy(env, assigned)

	for _, pair := range want {
		name, value, isSet := strings.Cut(pair, "=")
		if got, found := env[name]; got != value || found != isSet {
			h.t.Errorf("group %s gets %v, want %s", group, env, pair)
		}
	}
}

func TestEnvChangesSurviveDeploys(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready().asDeveloper()
		h.pipe("", "deploy "+kubeImage+" --name shop --port 80 --env MODE=own --env OLD=1 --env a.b=1 --detach", 0, "")
		h.pipe("", "job env set shop MODE=sesame NEW=1 --detach", 0, "version 1")
		h.pipe("", "job env unset shop OLD --detach", 0, "version 2")
		h.pipe("", "job env unset shop TYPO", 1, "has no variable TYPO")
		if strings.Contains(h.must("job", "inspect", "shop"), "sesame") {
			t.Error("the job shows the value")
		}

		h.pipe("", "deploy --name shop --check-path /up --env MORE=1 --detach", 0, "keeps MODE, NEW, OLD")
		h.pipe("", "deploy --name shop --check-path /up --detach", 0, "unchanged")
		h.changeSetting("shop", settingChange{Group: "shop", AddHost: "a.test"}, isChanged, "ingress")
		h.wantEnv("shop", "shop", "MODE=sesame", "NEW=1", "OLD", "MORE=1")

		h.pipe("KEY=first", "deploy --name shop --env-file - --env MODE=edited --detach", 0, "")
		h.pipe("", "job env set shop KEY=second --detach", 0, "")
		h.pipe("KEY=first", "deploy --name shop --env-file - --detach", 0, "unchanged")
		h.wantEnv("shop", "shop", "MODE=edited", "NEW=1", "KEY=second")

		h.pipe("", "job env unset shop KEY --detach", 0, "")
		h.changeSetting("shop", settingChange{Tasks: []string{"shop/shop"}, RemoveEnv: "NEW"}, isChanged, "template")
		h.pipe("", "deploy --name shop --count 2 --detach", 0, "")
		h.pipe("KEY=first", "deploy --name shop --env-file - --detach", 0, "unchanged")
		h.wantEnv("shop", "shop", "KEY", "NEW")
		h.pipe("KEY=third", "deploy --name shop --env-file - --detach", 0, "")
		h.wantEnv("shop", "shop", "KEY=third")

		h.pipe("", "job env set shop KEY=fourth MODE=set --detach", 0, "")
		h.pipe(h.must("job", "inspect", "shop"), "job run - --detach", 0, "unchanged")
		h.wantEnv("shop", "shop", "KEY=fourth", "MODE=set", "OLD")
	})
}

func TestEnvChangesSurviveApplies(t *testing.T) {
	tier.Slow(t, "starts an agent and applies a project")
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready().asDeveloper()
		const apply, service = "apply -f $TMP/compose.yml", ": {image: " + kubeImage + ", environment: "
		project := "name: shop\nservices:\n  db" + service + "{POSTGRES_PASSWORD: '${DB_PASSWORD}'}}\n  web" + service +
			"{URL: 'db://u:${DB_PASSWORD}@db/${DB}', MODE: own, LEVEL: '${LEVEL}', API_KEY: '${API_KEY:-dev}', " +
			"QUEUE: '${QUEUE}'}}\n"
		h.file("compose.yml", project)
		h.file(".env", "DB_PASSWORD=sesame-1\nDB=live\nLEVEL=info\nAPI_KEY=sesame-2\nQUEUE=mq://u:sesame-3@mq")
		h.pipe("", apply, 0, "")

		h.pipe("", "job env set shop POSTGRES_PASSWORD=other", 1, "DB_PASSWORD also contains")
		h.pipe("", "job env set shop NEW=1", 1, "several tasks")
		h.pipe("", "job env set shop DB_PASSWORD=rotated MODE=set LEVEL=debug QUEUE=mq://v:x@new --detach", 0, "")
		h.pipe("", "job env set shop NEW=1 --task web --detach", 0, "")
		h.pipe("", apply+" --no-local", 0, "unchanged")
		h.pipe("", "job env unset shop API_KEY --detach", 0, "no longer keeps API_KEY")
		want := strings.Fields("URL=db://u:rotated@db/live MODE=set LEVEL=debug QUEUE=mq://v:x@new NEW=1 API_KEY")
		h.wantEnv("shop", "web", want...)
		h.wantEnv("shop", "db", "POSTGRES_PASSWORD=rotated", "NEW")

		h.pipe("", apply+" --no-local", 0, "API_KEY removed") // and not replaced with its default
		h.wantEnv("shop", "web", want...)
		h.pipe("", apply, 0, "keeps API_KEY, DB_PASSWORD, LEVEL, MODE, NEW, QUEUE")
		h.pipe("", apply, 0, "unchanged")
		h.wantEnv("shop", "web", want...)

		h.pipe("", "job env set shop DB=next --detach", 0, "at the next `drover apply`")
		h.file("compose.yml", strings.Replace(project, "own", "edited", 1)+"  cron"+service+"{PW: '${DB_PASSWORD}'}}")
		h.pipe("", apply, 0, "")
		h.wantEnv("shop", "web", "URL=db://u:rotated@db/next", "MODE=edited", "NEW=1")
		h.wantEnv("shop", "cron", "PW=rotated")

		h.pipe("", "stack revert shop --to 0 --detach", 0, "")
		h.file("compose.yml", project)
		h.pipe("", apply, 0, "unchanged")
		h.wantEnv("shop", "web", "URL=db://u:sesame-1@db/live", "MODE=own", "NEW")
	})
}

func TestEnvChangesSurviveManifests(t *testing.T) {
	tier.Slow(t, "starts an agent and applies manifests")
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready().asDeveloper()
		const apply, pod = "apply -f $TMP/app.yml", "containers: [{name: c, image: " + kubeImage +
			", env: [{name: MODE, value: own}]}]"
		h.file("app.yml", "{apiVersion: apps/v1, kind: Deployment, metadata: {name: web}, spec: {selector: "+
			"{matchLabels: {a: b}}, template: {metadata: {labels: {a: b}}, spec: {"+pod+"}}}}\n---\n"+
			"{apiVersion: batch/v1, kind: Job, metadata: {name: once}, spec: {template: {spec: "+
			"{restartPolicy: Never, "+pod+"}}}}")
		h.pipe("", apply, 0, "")

		h.pipe("", "job env set once MODE=set", 1, "would run it again")
		h.pipe("", "job env set web MODE=set --detach", 0, "version 1")
		h.pipe("", apply, 0, "keeps MODE")
		h.pipe("", "job env set web MODE=set --detach", 0, "unchanged at version 1")
		h.wantEnv("web", "web", "MODE=set")
	})
}

func TestEnvFileValueOfDeployedJob(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready().asDeveloper()
		h.pipe("", "deploy "+kubeImage+" --name shop --env MODE=own --detach", 0, "")
		h.pipe("KEY=first\nURL=db\nMODE=file", "deploy --name shop --env-file - --detach", 0, "")

		if got := h.must("job", "env", "list", "shop", "-o", "name"); got != "KEY\nURL\n" {
			t.Errorf("got the names %q, want KEY and URL", got)
		}
		h.pipe("", "job env set shop A#B=x", 1, "cannot be the name")

		h.pipe("second\n", "job env set shop KEY=- NEW=1 --detach", 0, "version 2")
		h.wantEnvFile("shop", "shop", "map[KEY:second MODE:file NEW:1 URL:db]")
		h.pipe("", "job env set shop KEY=second --detach", 0, "unchanged")
		h.pipe("", "deploy --name shop --count 2 --detach", 0, "") // edits the stored source
		h.wantEnvFile("shop", "shop", "map[KEY:second MODE:file NEW:1 URL:db]")

		h.pipe("", "job revert shop 1 --detach", 0, "")
		h.wantEnvFile("shop", "shop", "map[KEY:first MODE:file URL:db]")

		h.must("job", "stop", "shop", "--detach", "--yes")
		h.pipe("", "job env set shop KEY=third --detach", 1, "is stopped")
	})
}

func TestEnvFileValueOfProject(t *testing.T) {
	tier.Slow(t, "starts an agent and applies a project")
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready()
		viewer := h.secretFor("--policy", "viewer")
		h.asDeveloper()

		const apply, service = "apply -f $TMP/compose.yml", ": {image: " + kubeImage + ", env_file: "
		h.file("compose.yml", "name: shop\nservices:\n  web"+service+".env}\n  worker"+service+
			".env, environment: [PORT=1]}\n  db"+service+"db.env}")
		h.file(".env", "KEY=first\nPORT=80")
		h.file("db.env", "PORT=5432")
		h.pipe("", apply, 0, "")

		list := strings.Join(strings.Fields(h.must("job", "env", "list", "shop")), " ")
		if want := "KEY web/web, worker/worker PORT web/web, db/db"; !strings.HasSuffix(list, want) {
			t.Errorf("got %q, want %q", list, want)
		}
		h.pipe("", "job env list shop "+viewer, 1, "permission denied")
		h.pipe("", "job env set shop PORT=81", 1, "different values of PORT")
		h.pipe("", "job env set shop NEW=1", 1, "has several tasks")
		h.pipe("", "job env set shop KEY=1 --task mail", 1, `no task "mail"`)

		h.pipe("", "job env set shop KEY=second PORT=81 --task web --detach", 0, "")
		h.wantEnvFile("shop", "web", "map[KEY:second PORT:81]")
		h.wantEnvFile("shop", "worker", "map[KEY:second]")
		h.wantEnvFile("shop", "db", "map[PORT:5432]")

		h.file(".env", "KEY=second\nPORT=81")
		h.pipe("", apply, 0, "unchanged")
		h.pipe("", "stack revert shop --detach", 0, "")
		h.wantEnvFile("shop", "web", "map[KEY:first PORT:80]")

		h.pipe("", "job env set shop KEY=third --detach", 0, "")
		h.file(".env", "KEY=first\nPORT=80")
		h.pipe("", apply, 0, "keeps KEY")
		h.wantEnvFile("shop", "web", "map[KEY:third PORT:80]")
	})
}

func TestEnvFileValueDoesNotRepeatAFailure(t *testing.T) {
	tier.Slow(t, "starts an agent and waits for deployments")
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready().asDeveloper()
		run := func(config string, code int) {
			t.Helper()
			text, err := os.ReadFile(failFastJob(h, true, config))
			if err != nil {
				t.Fatal(err)
			}
			h.pipe(strings.Replace(string(text), "auto_revert", "# auto_revert", 1), "job run -", code, "")
		}
		const set, allowed = "job env unset web KEY", "has no variable KEY"

		run(`config {; run_for = "1ms"; exit_code = 1; }`, 1)
		h.pipe("", set, 1, allowed)

		run("", 0)
		run(`config {; run_for = "1ms"; exit_code = 2; }`, 1)
		h.pipe("", set, 1, `version 2 of job "web" has failed`)
		h.pipe("", "job revert web", 0, "")
		h.pipe("", set, 1, allowed)
	})
}
