package manual

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"
)

const (
	backupSetUp   = "backup.md: Set up backups"
	backupVolume  = "restore-a-volume.md: Restore a volume"
	backupCluster = "restore-a-cluster.md: Restore a cluster"
	backupFile    = "backup-maintenance.md: Recover a file with restic alone"

	// query connects over the network, which requires the job's secret.
	query = `drover exec postgres -- sh -c 'PGPASSWORD=$POSTGRES_PASSWORD psql -h postgres -U postgres -Atc "$0"' `
	// lastOrder prints the number of orders, unless one is missing or a transaction is incomplete.
	lastOrder = query + "'SELECT n FROM total WHERE (n, n) = (SELECT count(*), max(id) FROM orders)'"

	// visitShop prints the secret that the site has, and the serial number of its certificate.
	visitShop = `curl --cacert root.pem --resolve shop.example.com:443:10.0.0.1 -w '%{certs}' https://shop.example.com |
		grep -oE '"Version":"[^"]*"|Serial.*'`
)

// formWith creates a cluster of machines that are already running. The first three are servers.
func (l *lab) formWith(m []*machine) {
	s := readSection(l.t, asService)
	l.values["10.0.0.1"] = m[0].IP.String()
	m[0].follow(s.find(l.t, "drover up"))
	for _, other := range m[1:] {
		other.follow(s.find(l.t, "drover join"))
	}
	l.healthy(m...)
}

// bootAll starts machines that can use the bucket.
func (b bucket) bootAll(names ...string) (all []*machine) {
	for _, name := range names {
		all = append(all, b.lab.bootAs(name))
		b.admit(all[len(all)-1])
	}
	return all
}

// fillLedger replaces the contents of the volume ledger with report.txt, which has new random data.
func fillLedger(m *machine, megabytes int) {
	m.sh(fmt.Sprintf("head -c %dM /dev/urandom >report.txt && tar -c report.txt | drover volume import -y ledger",
		megabytes))
}

func hasReport(m *machine, volume string) {
	m.lab.t.Helper()
	m.shows("drover volume export "+volume+" | tar -xO report.txt | cmp - report.txt", "")
}

// backUpVolume measures incremental backups of a volume, and gets its data back in each of the manual's ways.
func backUpVolume(l *lab, _ section) {
	const megabytes = 32
	b := startBucket(l, "")
	m := b.bootAll("n1", "n2", "n3")
	l.formWith(m)
	admin := m[0]
	provideNginx(admin)
	admin.sh("drover volume create ledger --node n2 --capacity 200MiB")
	fillLedger(admin, megabytes)
	admin.sh("sed s/pg/ledger/g pg.nomad.hcl >ledger.nomad.hcl && drover job run ledger.nomad.hcl")
	admin.follow(readSection(l.t, backupSetUp)...)

	const create = "drover backup create"
	for _, script := range []string{create, "drover volume move ledger --to n3 && " + create} {
		before := b.size()
		admin.sh(script)
		percent := float64(b.size()-before) * 100 / (megabytes << 20)
		l.t.Logf("%s: uploaded %.2f %% of the volume's size", script, percent)
		if percent >= 1 {
			l.t.Error("a backup of unchanged data must upload less than 1 %")
		}
	}

	for _, c := range readSection(l.t, backupVolume) {
		admin.follow(c)
		if strings.HasPrefix(c.code(), "drover job stop") {
			admin.sh("tar -c pg.nomad.hcl | drover volume import -y ledger")
		}
	}
	hasReport(admin, "ledger")
	hasReport(admin, "ledger-copy")
	l.healthy(m...)

	want := admin.sh("sha256sum report.txt")
	destroy(m)
	laptop := b.bootAll("laptop")[0]
	laptop.follow(readSection(l.t, backupFile)...)
	laptop.shows("sha256sum report.txt", want)
}

// destroy crashes machines and deletes their data directories.
func destroy(machines []*machine) {
	for _, m := range machines {
		m.lab.check(m.Crash())
	}
	for _, m := range machines {
		m.lab.check(os.RemoveAll(filepath.Join(m.Dir, "drover")))
	}
}

// loseAllMachines restores a site and its database, which was being written to, on machines with other addresses.
func loseAllMachines(l *lab, s section) {
	b := startBucket(l, "")
	old := b.bootAll("n1", "n2", "n3")
	ca := l.bootAs("acme")
	ca.resolve("shop.example.com", old[0])
	startPebble(ca)
	useACME(ca, old)
	l.formWith(old)
	runSite(old[0])
	site := ca.shows(l.fill(visitShop), `(?s)correct-horse.*Serial`)

	committed := old[0].shows(lastOrder, `\A\d{3,}$`)
	old[0].follow(readSection(l.t, backupSetUp)...)
	ordersExceed(old[0], old[0].sh(lastOrder))
	destroy(old)
	b.sh("! grep -rqE 'correct-horse|shop.example.com|PG_VERSION' objects")
	stored, lost := b.size(), time.Now()

	fresh := b.bootAll("n1", "m2", "m3")
	useACME(ca, fresh)
	first := fresh[0]
	l.values["10.0.0.1"] = first.IP.String()
	first.follow(s.blockOf(l.t, "drover up")...)
	for _, m := range fresh[1:] {
		m.follow(s.blockOf(l.t, "drover join")...)
	}
	first.follow(s.blockOf(l.t, "drover backup restore")...)

	if got := ca.shows(l.fill(visitShop), "Serial"); got != site {
		l.t.Errorf("the site serves\n%s\ninstead of\n%s", got, site)
	}
	first.shows(lastOrder, `\A\d+$`)
	l.t.Logf("the site and its database were back after %s", time.Since(lost).Round(time.Second))
	ordersExceed(first, committed)
	first.shows("drover image list | grep -c shop:1", "^1$")
	if b.size() != stored {
		l.t.Error("the restored cluster wrote to the location before backups were resumed")
	}

	l.healthy(fresh...)
	first.follow(s.blockOf(l.t, "drover backup resume")...)
	first.sh("drover backup verify")
}

// ordersExceed waits until the database is consistent and has more than n orders.
func ordersExceed(m *machine, n string) {
	m.lab.t.Helper()
	m.shows(fmt.Sprintf(`[ "$(%s)" -gt %s ]`, lastOrder, n), "")
}

// runSite runs a site and a database, and starts to commit orders. The site's image has lost its name to another.
func runSite(m *machine) {
	l := m.lab
	importPostgres(m, postgresDir(l))
	m.writePageFiles("stateful.md")
	m.follow(readSection(l.t, postgresRun)...)
	m.sh(query + "'CREATE TABLE orders (id int PRIMARY KEY, item text); CREATE TABLE total AS SELECT 0 AS n'")
	m.start("orders.log", "exec "+query+`'DO $$ BEGIN LOOP
		UPDATE total SET n = n + 1; INSERT INTO orders SELECT n, repeat(md5(n::text), 20) FROM total;
		COMMIT; PERFORM pg_sleep(0.005); END LOOP; END $$'`)

	saveImage(m)
	m.sh("drover image import app.tar --name shop:1 && drover var put shop/key value=correct-horse")
	m.sh("drover job run secret-shop.nomad.hcl && drover image import stand-in.tar --name shop:1")
}
