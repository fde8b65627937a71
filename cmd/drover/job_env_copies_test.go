package main

import (
	"fmt"
	"testing"

	"github.com/drover-io/drover/internal/testing/tier"
)

func TestEnvFileValueLeavesNoCopy(t *testing.T) {
	tier.Slow(t, "starts an agent and applies a project")
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready().asDeveloper()
		h.file(".env", "PW=one\nAPI_KEY=sesame\nHEADER=Bearer $API_KEY\nDB_PASSWORD=hunter2\nDEBUG=false\nTRACE=false")

		for i, keys := range []string{"", "x-drover: {}"} {
			h.file("compose.yml", "services:\n  db: {image: "+kubeImage+", secrets: [db]}\n  web: {image: "+kubeImage+
				", env_file: .env, environment: {URL: 'db://u:${PW}@db'}, "+keys+"}\n"+
				"secrets: {db: {environment: DB_PASSWORD}}")
			h.pipe("", fmt.Sprint("apply -f $TMP/compose.yml -p p", i), 0, "")

			set := fmt.Sprint("job env set --detach p", i)
			h.pipe("", set+" DB_PASSWORD=two", 1, "value of DB_PASSWORD in another secret")
			h.pipe("", set+" API_KEY=two", 1, "HEADER also contains the current value of API_KEY")
			h.pipe("", set+" PW=one", 0, "unchanged")
			h.pipe("", set+" API_KEY=two HEADER=two DEBUG=true", 0, "version 1")
			h.pipe("", set+" PW=two", 0, "version 2")
			h.wantEnv(fmt.Sprint("p", i), "web", "PW=two", "URL=db://u:two@db")
		}
	})
}

func TestEnvFileValueThatAnotherTaskHasInItsJob(t *testing.T) {
	tier.Slow(t, "starts an agent and applies a project")
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready().asDeveloper()
		h.file(".env", "MODE=a")
		h.file("compose.yml", "name: shop\nservices:\n  db: {image: "+kubeImage+", environment: {MODE: a}}\n"+
			"  web: {image: "+kubeImage+", env_file: .env}")
		h.pipe("", "apply -f $TMP/compose.yml", 0, "")

		h.pipe("", "job env set shop MODE=b --detach", 0, "version 1")
		h.wantEnv("shop", "db", "MODE=b")
		h.pipe("", "job env set shop MODE=c --task web --detach", 0, "version 2")
		h.wantEnv("shop", "db", "MODE=b")
		h.wantEnv("shop", "web", "MODE=c")
	})
}
