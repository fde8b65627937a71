package manual

import (
	"cmp"
	"os"
	"os/exec"
	"regexp"
	"strings"

	"github.com/drover-io/drover/internal/testing/need"
	"github.com/drover-io/drover/jobspecs/sops"
)

const (
	gitCommit   = "deploy-from-git.md: Commit a project"
	gitFollow   = "deploy-from-git.md: Follow the repository"
	gitPush     = "deploy-from-git.md: Push a change"
	gitSecret   = "deploy-from-git.md: Add a secret"
	gitForge    = "deploy-from-git.md: Connect the forge"
	gitRollBack = "deploy-from-git.md: Roll back"
	gitUnfollow = "deploy-from-git.md: Stop following"
)

var gitSections = []string{gitCommit, gitFollow, gitPush, gitSecret, gitForge, gitRollBack, gitUnfollow}

// setUpGitea configures Gitea for the standard ports, without anything that contacts other hosts.
const setUpGitea = `gitea cert --host git.example.com --ca --ecdsa-curve P256
cat >app.ini <<END
RUN_USER = root
I_AM_BEING_UNSAFE_RUNNING_AS_ROOT = true
WORK_PATH = $PWD
[server]
PROTOCOL = https
HTTP_PORT = 443
DOMAIN = git.example.com
CERT_FILE = $PWD/cert.pem
KEY_FILE = $PWD/key.pem
OFFLINE_MODE = true
START_SSH_SERVER = true
BUILTIN_SSH_SERVER_USER = git
[database]
DB_TYPE = sqlite3
[security]
INSTALL_LOCK = true
[webhook]
ALLOWED_HOST_LIST = private
[cron.update_checker]
ENABLED = false
END
gitea migrate -c $PWD/app.ini
gitea admin user create -c $PWD/app.ini --username acme --password correct-horse --email acme@example.com \
  --must-change-password=false`

// giteaAPI is the start of a request to Gitea's API.
const giteaAPI = `curl -u acme:correct-horse https://git.example.com/api/v1/`

// deployFromGit follows deploy-from-git.md with Gitea and SOPS.
func deployFromGit(l *lab, _ section) {
	n1 := withGitea(l)
	importRealNginx(n1, "1.28")
	importRealNginx(n1, "1.29", "/bin/sh")
	serves := func(version string) {
		n1.shows(l.fill("curl -m 5 -H 'Host: shop.internal' 10.0.0.1"), "^"+version+"$")
		n1.shows(`drover stack status shop`, "^Result += deployed$")
	}
	field := func(out, name string) string {
		return regexp.MustCompile(`(?m)^` + name + ` += (.*)$`).FindStringSubmatch(out)[1]
	}

	commit := readSection(l.t, gitCommit)
	n1.follow(commit[:2]...)
	n1.sh("export PROJECT=infra")
	n1.follow(commit[2:]...)

	steps := readSection(l.t, gitFollow)
	keys := n1.follow(steps[:2]...)
	n1.refuses(steps[2].text, "Permission denied")
	n1.sh(giteaAPI + `repos/acme/infra/keys --json '{"title": "drover", "read_only": true, "key": "` +
		field(keys, "Deploy Key") + `"}'`)
	n1.follow(steps[2:]...)
	serves("1.28")

	n1.follow(readSection(l.t, gitPush)...)
	serves("1.29")

	// The webhook comes first, so that the remaining pushes need not wait for a poll.
	connect := readSection(l.t, gitForge)
	hook := n1.follow(connect[0])
	n1.sh(giteaAPI + `repos/acme/infra/hooks --json '{"type": "gitea", "active": true, "events": ["push"], "config": ` +
		`{"content_type": "json", "url": "` + field(hook, "URL") + `", "secret": "` + field(hook, "Secret") + `"}}'`)
	n1.sh(giteaAPI + `users/acme/tokens --json '{"name": "drover", "scopes": ["write:repository"]}' | ` +
		`grep -oE '[0-9a-f]{40}' >../token.txt`)
	n1.follow(connect[1:]...)

	identity, recipient, err := sops.GenerateKey()
	l.check(err)
	l.values["<recipient of the stack>"], l.values["<your recipient>"] = field(keys, "Age Recipient"), recipient
	n1.sh("export SOPS_DISABLE_VERSION_CHECK=true SOPS_AGE_KEY=" + identity)
	n1.follow(readSection(l.t, gitSecret)...)
	status := giteaAPI + "repos/acme/infra/commits/$(git rev-parse HEAD)/status"
	n1.shows(status, `"state":"success"`)
	key := n1.sh("sops decrypt shop/app.env | cut -d= -f2")
	out := n1.sh("drover job inspect --namespace shop shop && drover stack status shop")
	if strings.Contains(out, key) {
		l.t.Errorf("the secret is visible:\n%s", out)
	}
	n1.shows("drover exec --namespace shop shop -- /bin/sh -c 'echo $SESSION_KEY'", "^"+key+"$")

	n1.sh("echo '    portz: [80]' >>shop/compose.yml && git commit -am Break && git push origin HEAD:main")
	n1.shows(status, `"state":"failure"`)
	n1.refuses("drover stack sync shop", "portz")
	n1.sh("git revert --no-edit HEAD && git push origin HEAD:main")
	serves("1.29")

	n1.follow(readSection(l.t, gitRollBack)...)
	n1.shows("drover stack status shop", "^Drift$")
	n1.follow(readSection(l.t, gitUnfollow)...)
	n1.shows(l.fill("curl -m 5 -H 'Host: shop.internal' 10.0.0.1"), "^1.29$")
}

// withGitea returns the server of a cluster, on which root can push to an empty repository at git.example.com.
func withGitea(l *lab) *machine {
	peers := cmp.Or(os.Getenv("PEERS_BIN"), "/usr/bin")
	for _, program := range []string{"git", "ssh", "nginx", peers + "/gitea", peers + "/sops"} {
		if _, err := exec.LookPath(program); err != nil {
			need.Missing(l.t, "the program "+program)
		}
	}

	n1, forge := l.boot(), l.bootAs("forge")
	for _, m := range l.machines {
		m.resolve("git.example.com", forge)
		m.sh("ln -s " + peers + "/gitea " + peers + "/sops /usr/local/bin")
	}
	forge.sh("set -e; " + setUpGitea)
	forge.copyTo(n1, "cert.pem")
	n1.sh("cat cert.pem >>/etc/ssl/certs/ca-certificates.crt")

	n1.follow(readSection(l.t, inForeground).find(l.t, "drover up"))
	l.healthy(n1)
	n1.sh("drover operator ca cert >ca.pem")
	n1.copyTo(forge, "ca.pem")
	forge.start("gitea.log", "SSL_CERT_FILE=$PWD/ca.pem exec gitea web -c $PWD/app.ini")

	n1.shows(giteaAPI+"version", "version")
	n1.sh(giteaAPI + `user/repos --json '{"name": "infra", "private": true, "default_branch": "main"}'`)
	n1.sh(`ssh-keygen -q -t ed25519 -N '' -f key && git config --global user.name acme && ` +
		`git config --global user.email acme@example.com && git config --global core.sshCommand ` +
		`"ssh -i $PWD/key -o UserKnownHostsFile=$PWD/known_hosts -o StrictHostKeyChecking=accept-new"`)
	n1.sh(giteaAPI + `user/keys --json "{\"title\": \"root\", \"key\": \"$(cat key.pub)\"}"`)
	return n1
}
