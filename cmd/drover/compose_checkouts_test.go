package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/apply"
	"github.com/drover-io/drover/internal/testing/need"
)

// inTemp runs a shell script in the test's directory. Its function commit commits all files of the directory $1.
func (h *storyCluster) inTemp(script string) {
	h.t.Helper()
	const commit = `commit() { git -C $1 add -A; git -C $1 -c user.name=a -c user.email=a@b commit -qm $1; }; `
	cmd := exec.Command("sh", "-ec", commit+script)
	cmd.Dir, cmd.Env = h.tmp, append(os.Environ(), "GIT_CONFIG_GLOBAL=/dev/null")
	if out, err := cmd.CombinedOutput(); err != nil {
		h.t.Fatalf("%s: %v: %s", script, err, out)
	}
}

// mountingShop writes the project shop with some mounts, and creates the volumes that it will fill. The node runs no
// containers, so an apply would find no place for them.
func (h *storyCluster) mountingShop(mounts string, volumes ...string) {
	h.t.Helper()
	h.shopFile("compose.yml", "{name: shop, services: {web: {image: "+kubeImage+", volumes: ["+mounts+"]}}}")
	for _, name := range volumes {
		req := api.VolumeCreateRequest{Name: name, Unfilled: true}
		if _, err := h.api.CreateVolume(h.t.Context(), req, api.WriteOptions{}); err != nil {
			h.t.Fatal(err)
		}
	}
}

func TestEditOfFilledDirectoryIsRefused(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready()
		const shop, refusal = "apply -f $TMP/shop", `would not reach volume "shop_data"`
		h.mountingShop("./data:/data, ./late:/late", "shop_data")
		h.must("volume", "create", "shop_late")
		h.shopFile("data/a", "first")
		h.pipe("", shop, 0, "Filled volume")

		h.shopFile("data/a", "other")
		h.pipe("", shop, 1, refusal)
		h.pipe("", shop+" --dry-run", 1, refusal)
		h.pipe("", shop+" --keep-files ./late", 1, refusal)
		h.applyAsLeader(apply.GitRun{}, false, "add --keep-files data (after `--`")
		h.pipe("", shop+" --keep-files ./data", 0, "unchanged")
		h.pipe("", shop, 0, "unchanged")

		// A missing directory is no edit, and does not make the next one pass.
		h.removeFile("shop/data/a")
		h.pipe("", shop, 0, "unchanged")
		h.shopFile("data/a", "third")
		h.pipe("", shop, 1, refusal)

		h.shopFile("data/a", "other")
		h.shopFile("late/a", "first")
		h.pipe("", shop, 1, `would not reach volume "shop_late"`)
		h.wantJobs("default/shop:0")
	})
}

func TestCloneKeepsTheFilesThatItLacks(t *testing.T) {
	need.Program(t, "git")
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready()
		h.mountingShop("./config:/etc/shop, ./site:/site, ./store.duckdb:/store, ./.htpasswd:/users",
			"shop_config", "shop_site", "shop/store.duckdb", "shop/.htpasswd")
		h.inTemp(`cd shop; mkdir config site; printf 'key\n*.duckdb\n.htpasswd\n' >.gitignore
			for f in config/a config/key config/z site/index site/key .htpasswd; do echo $f >$f; done
			printf '\0' >store.duckdb; git init -q; commit .; git clone -q . ../clone`)
		h.pipe("", "apply -f $TMP/shop", 0, "Filled volume")

		for range 2 {
			h.pipe("", "apply -f $TMP/clone --prune", 0, "keeps /etc/shop/key, /users,")
		}
		h.pipe("", "apply -f $TMP/shop", 0, "unchanged")
		h.inTemp("rm shop/config/key")
		h.pipe("", "apply -f $TMP/shop", 0, "keeps /etc/shop/key,")
		h.wantJobs("default/shop:0")

		// What Git ignores may be the output of a build.
		h.inTemp("echo other >shop/site/key")
		h.pipe("", "apply -f $TMP/shop", 1, `would not reach volume "shop_site"`)

		h.inTemp("rm clone/config/a; commit clone")
		h.pipe("", "apply -f $TMP/clone", 0, "keeps /etc/shop/key")
		job := h.must("job", "inspect", "shop")
		if strings.Contains(job, "config/a") || !strings.Contains(job, "config/key") {
			t.Errorf("want only the deleted file removed, got:\n%s", job)
		}
	})
}

func TestOnlyItsOwnDirectoryDeletesAFileWithoutGit(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready()
		h.mountingShop("./config:/etc/shop", "shop_config")
		h.inTemp("mkdir shop/config; echo a >shop/config/a; cp -r shop copy; echo key >shop/config/key")
		h.pipe("", "apply -f $TMP/shop", 0, "")
		h.pipe("", "apply -f $TMP/copy", 0, "keeps /etc/shop/key")
		h.pipe("", "apply -f $TMP/shop", 0, "")
		h.wantJobs("default/shop:0")

		h.removeFile("shop/config/key")
		h.pipe("", "apply -f $TMP/shop", 0, "")
		h.wantJobs("default/shop:1")
	})
}

func TestAbsolutePathKeepsItsVolume(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready()
		const refusal = "inside the project in one checkout"
		h.mountingShop(filepath.Join(h.tmp, "shop/pg")+":/data", "shop_pg")
		h.inTemp("cp -r shop laptop; mkdir shop/pg; echo rows >shop/pg/base")
		h.pipe("", "apply -f $TMP/shop", 0, "")

		h.pipe("", "apply -f $TMP/laptop --host-paths volumes --prune", 1, refusal)
		h.pipe("", "apply -f $TMP/laptop --host-paths node", 1, refusal)
		h.wantJobs("default/shop:0")

		// In the same directory, it is an edit.
		h.mountingShop("/srv/pg:/data")
		h.pipe("", "apply -f $TMP/shop --host-paths volumes --prune", 0, "no longer mounts")
	})
}

func TestDirectoryNameReplacesOnlyItsOwnProject(t *testing.T) {
	need.Program(t, "git")
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready()
		const refusal = "comes from another directory or repository"
		h.file("compose.yml", oneService)
		h.inTemp(`for p in crm blog; do mkdir -p $p/deploy; cp compose.yml $p/deploy; git init -q $p; commit $p; done
			git clone -q crm clone; mkdir -p plain/deploy web; cp compose.yml plain/deploy; cp compose.yml web`)

		h.pipe("", "apply -f $TMP/crm/deploy", 0, "")
		h.pipe("", "apply -f $TMP/blog/deploy --prune --yes", 1, refusal)
		h.pipe("", "apply -f $TMP/blog/deploy --dry-run", 1, refusal)
		h.pipe("", "apply -f $TMP/plain/deploy", 1, refusal)
		h.pipe("", "apply -f $TMP/clone/deploy", 0, "unchanged")

		h.pipe("", "apply -f $TMP/blog/deploy -p deploy", 0, "")
		h.pipe("", "apply -f $TMP/crm/deploy", 1, refusal)
		h.file("crm/deploy/compose.yml", "name: deploy\n"+oneService)
		h.pipe("", "apply -f $TMP/crm/deploy", 0, "")

		h.must("job", "run", "--detach", h.file("web.hcl", plainJob("web")))
		h.pipe("", "apply -f $TMP/web --prune --yes", 1, refusal)
	})
}

func TestCloneKeepsReadOnlyMountsThatItLacks(t *testing.T) {
	need.Program(t, "git")
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready()
		h.mountingShop("./.env:/app/.env:ro, ./conf:/conf:ro, ./certs:/certs:ro, ./run.sh:/run.sh:ro")
		h.inTemp(`cd shop; mkdir conf certs; printf '.env\ncerts\nrun.sh\n' >.gitignore; echo a >conf/a
			echo A=sesame >.env; echo '{{ ${a} %{b}' >certs/a; : >certs/empty; echo true >run.sh; chmod +x run.sh
			git init -q; commit .; git clone -q . ../clone`)
		h.pipe("", "apply -f $TMP/shop", 0, "")

		for range 2 {
			h.pipe("", "apply -f $TMP/clone --prune", 0, "keeps the files that it has in /certs")
		}
		h.inTemp("echo A=sesame2 >clone/.env")
		h.pipe("", "apply -f $TMP/clone", 1, "--no-local")
		h.pipe("", "apply -f $TMP/clone --no-local", 0, "keeps the files that it has in /app/.env")
		h.pipe("", "apply -f $TMP/shop", 0, "unchanged")
		h.wantJobs("default/shop:0")

		// Its holder may delete an untracked file, and a committed one is no longer missed.
		h.inTemp("echo b >shop/conf/b; echo c >shop/conf/c")
		h.pipe("", "apply -f $TMP/shop", 0, "")
		h.inTemp("rm shop/conf/c")
		h.pipe("", "apply -f $TMP/shop", 0, "")
		h.pipe("", "apply -f $TMP/clone --no-local", 1, "untracked file conf/b")
		h.inTemp("commit shop; git -C clone pull -q")
		h.pipe("", "apply -f $TMP/clone --no-local", 0, "unchanged")
	})
}

func TestOnlyAPipelinesShellEditsAProjectFromAClone(t *testing.T) {
	need.Program(t, "git")
	t.Setenv("SHOP_DATABASE", "live")
	aloneInVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t, withSimulatedContainers).ready()
		h.pipe("name: app:1", "image import -", 0, "Imported")
		h.inTemp("mkdir shop; cd shop\n" + writeShop("environment: [SHOP_DATABASE]") +
			"git init -q; commit .; git clone -q . ../clone")
		h.pipe("", "apply -f $TMP/shop", 0, "")

		t.Setenv("SHOP_DATABASE", "other")
		pipeline := h.secretFor("--policy", "ci@default")
		h.asDeveloper().pipe("", "apply -f $TMP/clone", 1, "the shell (SHOP_DATABASE)")
		h.pipe("", "apply -f $TMP/clone "+pipeline, 0, "")
		h.pipe("", "job inspect shop", 0, `"other"`)
	})
}

func TestRetryAfterARevertNeedsTheAddedSecrets(t *testing.T) {
	need.Program(t, "git")
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t, withSimulatedContainers).ready()
		h.pipe("name: app:1", "image import -", 0, "Imported")
		h.inTemp("mkdir shop; cd shop; echo '*.env' >.gitignore; echo A=1 >app.env\n" +
			writeShop("env_file: app.env, environment: {S: '${SESSION_SECRET:-dev}'}") +
			"git init -q; commit .; git clone -q . ../clone")
		h.pipe("", "apply -f $TMP/shop", 0, "")
		h.inTemp("cd shop; echo NEW_KEY=sesame >>app.env; echo SESSION_SECRET=sesame >>.env")
		h.pipe("", "apply -f $TMP/shop --update-secrets", 0, "")
		h.pipe("", "job revert shop 0 --detach --yes", 0, "")

		const refusal = "this checkout lacks: .env (SESSION_SECRET), app.env"
		h.pipe("", "apply -f $TMP/clone --prune", 1, refusal)
		h.pipe("", "job env set shop OTHER=1 --detach", 0, "")
		h.pipe("", "apply -f $TMP/clone", 1, refusal)

		// The holder can repeat the release, or go without its values.
		h.pipe("", "apply -f $TMP/shop --dry-run", 0, "SESSION_SECRET")
		h.inTemp("cd shop; echo A=1 >app.env; rm .env")
		h.pipe("", "apply -f $TMP/shop", 0, "unchanged")
		h.pipe("", "apply -f $TMP/clone", 0, "unchanged")
	})
}

func TestEmbeddedFileFollowsItsHolder(t *testing.T) {
	need.Program(t, "git")
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t, withSimulatedContainers).ready()
		h.pipe("name: app:1", "image import -", 0, "Imported")
		const write = "mkdir -p conf own; for f in s.local conf/b.local own/c; do echo $v >$f; done\n"
		h.inTemp("mkdir shop; cd shop; printf '*.local\\nown\\n' >.gitignore; v=live\n" + write + "echo a >conf/a\n" +
			writeShop("volumes: [./s.local:/s, ./conf:/conf:ro, ./own/c:/c:ro]") +
			"git init -q; commit .; git clone -q . ../clone; cd ../clone; v=dev\n" + write)
		h.pipe("", "apply -f $TMP/shop", 0, "")
		h.pipe("", "apply -f $TMP/clone", 1, "conf/b.local, own/c, s.local")

		h.inTemp("cd shop; v=edited\n" + write)
		h.pipe("", "apply -f $TMP/shop", 0, "")
		h.pipe("", "job inspect shop", 0, "edited")
	})
}
