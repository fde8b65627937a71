package manual

import (
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"

	"github.com/drover-io/drover/e2e/testbed"
)

const (
	pluginJob = `job "plugin" {
  type = "system"
  group "plugin" {
    update { min_healthy_time = "0s" }
    task "plugin" {
      %s
      csi_plugin {
        id   = "disks"
        type = "monolith"
      }
    }
  }
}`
	diskVolume = `id = "disk"
name = "disk"
type = "csi"
plugin_id = "disks"
capacity_min = "16MiB"
capability {
  access_mode     = "single-node-writer"
  attachment_mode = "file-system"
}`
	diskJob = `job "disk" {
  group "disk" {
    singleton = true
    update { min_healthy_time = "0s" }
    volume "disk" {
      type            = "csi"
      source          = "disk"
      access_mode     = "single-node-writer"
      attachment_mode = "file-system"
    }
    task "disk" {
      driver = "docker"
      config { image = "shop:1" }
      volume_mount {
        volume      = "disk"
        destination = "/data"
      }
    }
  }
}`

	newestRun = "drover operator api /v1/jobs | grep -oE 'invoices/periodic-[0-9]+' | sort | tail -n 1"
	// countPackets counts what a machine receives from some addresses.
	countPackets = `nft 'add table ip drill; add chain ip drill in { type filter hook prerouting priority -500; };
		add rule ip drill in ip saddr { %s, %s } counter'`
	receivedPackets = "nft list table ip drill | grep -oE 'packets [0-9]+'"
)

// rehearsal is a production cluster with every kind of outside service, and spare machines that reach them all.
type rehearsal struct {
	*lab
	production, spare []*machine

	bucket     bucket
	ca, region *machine
	plugin     *testbed.CSIPlugin
	floatingIP string
	requests   sync.Map // has a key "IP/PATH" for each heartbeat, alert and batch of logs
}

// rehearse restores a running cluster, which must notice nothing. It then loses that cluster and resumes the copy,
// which shows that each check can detect an active cluster.
func rehearse(l *lab, _ section) {
	r := newRehearsal(l)
	r.startProduction()
	server, first := r.production[0], r.spare[0]
	site := r.ca.shows(l.fill(visitShop), `(?s)correct-horse.*Serial`)

	server.follow(readSection(l.t, backupSetUp)...)
	server.sh("drover backup configure --every 0 && drover backup verify && drover var put app/newer key=value")
	before := r.observe()
	for _, m := range r.watched() {
		m.shows(receivedPackets, `^packets 0\b`)
	}

	s := readSection(l.t, backupCluster)
	l.values["10.0.0.1"] = first.IP.String()
	first.follow(s.blockOf(l.t, "drover up")...)
	first.sh("drover invite --worker")
	r.spare[1].follow(s.blockOf(l.t, "drover join")...)
	first.sh("systemctl stop drover && systemctl start drover")
	first.shows("drover health || true", "cluster is passive")
	first.refuses("drover exec shop -- true", "is not contacted")
	restoredRun := first.shows(newestRun, "periodic")
	r.awaitNextRun()

	first.follow(s.blockOf(l.t, "drover backup restore")...)
	server.copyTo(first, "report.txt")
	hasReport(first, "ledger")
	r.ca.copyTo(first, "root.pem")
	first.shows(l.fill(visitShop), regexp.QuoteMeta(site))
	first.shows("drover job why disk || true", "passive cluster")
	first.sh("sed s/shop.example/new.example/ secret-shop.nomad.hcl >new.nomad.hcl && drover job run new.nomad.hcl")
	for _, command := range []string{"backup create", "alert test", "volume snapshot create disk copy"} {
		first.refuses("drover "+command, "drover backup resume")
	}
	r.awaitNextRun()

	if after := r.observe(); after != before {
		l.t.Errorf("the rehearsal has changed\n%s\ninto\n%s", before, after)
	}
	if run := first.sh(newestRun); run != restoredRun {
		l.t.Errorf("the rehearsal has launched %s", run)
	}
	first.refuses("drover backup resume", "original cluster is running")
	server.shows("drover health", "")

	r.replaceProduction()
	first.shows(fmt.Sprintf(`[ "$(%s)" \> %s ]`, newestRun, restoredRun), "")
}

func newRehearsal(l *lab) *rehearsal {
	r := &rehearsal{lab: l, bucket: startBucket(l, ""), ca: l.bootAs("acme"), region: l.bootAs("us1")}
	all := r.bucket.bootAll("n1", "n2", "spare1", "spare2")
	r.production, r.spare = all[:2], all[2:]
	r.floatingIP = netip.MustParseAddr(all[3].IP.String()).Next().String()

	var err error
	r.plugin, err = testbed.NewCSIPlugin(l.dir)
	l.check(err)
	r.ca.resolve("shop.example.com", all[0])
	startPebble(r.ca)

	useACME(r.ca, all)
	for _, m := range all {
		m.sh(fmt.Sprintf("echo '%singress { address = %q }' >/etc/drover.d/site.hcl", testbed.CSIConfig, r.floatingIP))
	}
	for _, m := range r.watched() {
		m.sh(fmt.Sprintf(countPackets, r.spare[0].IP, r.spare[1].IP))
	}
	return r
}

// watched returns the machines that must get no packet from the rehearsal.
func (r *rehearsal) watched() []*machine { return append([]*machine{r.ca, r.region}, r.production...) }

func (r *rehearsal) startProduction() {
	server, laptop := r.production[0], r.bucket
	for name, m := range map[string]*machine{"eu": server, "us": r.region} {
		m.sh("drover up --service --region " + name)
		m.sh("drover invite --user admin --policy management")
		laptop.sh(r.fill(fmt.Sprintf("drover login %s --token dj1-… --name %s", m.IP, name)))
	}
	laptop.sh("drover region pair eu us")

	r.values["10.0.0.1"] = server.IP.String()
	server.sh("drover invite --worker")
	r.production[1].sh(r.fill("drover join 10.0.0.1 --token dj1-… --service"))

	for name, text := range map[string]string{
		"plugin.hcl": fmt.Sprintf(pluginJob, r.plugin.Task("")), "volume.hcl": diskVolume, "disk.hcl": diskJob,
	} {
		r.check(os.WriteFile(filepath.Join(server.Dir, "home", name), []byte(text), 0o600))
	}
	server.sh(fmt.Sprintf("drover alert configure --webhook %[1]s/alert --heartbeat %[1]s/ping && "+
		"drover operator logs set-config --otlp-endpoint %[1]s", r.serveMonitor()))
	server.sh("drover job run invoices.nomad.hcl && drover volume create ledger --capacity 64MiB")
	fillLedger(server, 1)

	saveImage(server)
	server.sh("drover image import app.tar --name shop:1 && drover var put shop/key value=correct-horse")
	server.sh("drover job run secret-shop.nomad.hcl && drover job run plugin.hcl")
	server.shows("drover volume create volume.hcl", "")
	server.sh("drover job run disk.hcl")
	server.shows(newestRun, "periodic")
}

// serveMonitor starts the receiver of heartbeats, alerts and logs, and returns its URL.
func (r *rehearsal) serveMonitor() string {
	return r.serve(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		ip, _, _ := net.SplitHostPort(req.RemoteAddr) // a TCP address has a port
		r.requests.Store(ip+req.URL.Path, true)
		w.Header().Set("Content-Type", req.Header.Get("Content-Type")) // as OTLP requires
	}))
}

// awaitNextRun waits until production launches its periodic job, which is then also due in the rehearsal.
func (r *rehearsal) awaitNextRun() {
	server := r.production[0]
	server.shows(fmt.Sprintf(`[ "$(%s)" \> %s ]`, newestRun, server.sh(newestRun)), "")
}

// observe describes everything that a rehearsal must not change.
func (r *rehearsal) observe() string {
	storage, err := r.plugin.Storage.State()
	r.check(err)

	lines := []string{
		fmt.Sprint("CSI calls: ", len(storage.Calls)),
		"monitor: " + r.requestsOfSpares(),
		"bucket: " + r.bucket.sh("find objects -printf '%p %s %T@\\n' | sort | sha256sum"),
		r.production[0].sh("drover var get --item key app/newer && drover ps -o name disk && drover ps -o name shop"),
	}
	for _, m := range r.watched() {
		lines = append(lines, m.Name+": "+m.sh(receivedPackets))
	}
	for _, m := range r.spare {
		lines = append(lines, m.Name+": "+m.sh("ip -o address show to "+r.floatingIP))
	}
	return strings.Join(lines, "\n")
}

func (r *rehearsal) requestsOfSpares() (paths string) {
	for key := range r.requests.Range {
		for _, m := range r.spare {
			if path, found := strings.CutPrefix(key.(string), m.IP.String()+"/"); found {
				paths += " " + path
			}
		}
	}
	return paths
}

// replaceProduction turns the rehearsal into a real recovery.
func (r *rehearsal) replaceProduction() {
	for _, m := range r.production {
		r.check(m.Crash())
	}

	first := r.spare[0]
	first.sh("drover backup resume && drover backup create && drover alert test")
	for _, m := range []*machine{r.ca, r.region} {
		m.shows(receivedPackets, "packets [1-9]")
	}
	first.shows("ip -o address show to "+r.floatingIP, "inet")
	first.shows("drover ps disk", "spare.*running")

	for _, path := range []string{"ping", "alert", "v1/logs"} {
		r.eventually("a request for "+path, func() error {
			if got := r.requestsOfSpares(); !strings.Contains(got, path) {
				return fmt.Errorf("the monitor has received only%s", got)
			}
			return nil
		})
	}
}
