package manual

const (
	composeStart  = "compose.md: Start a new project"
	composeUpdate = "compose.md: Update the project"
)

// migrateCompose follows compose.md, and checks that a restored database and the files arrive and survive an update.
func migrateCompose(l *lab, _ section) {
	dir := postgresDir(l)
	members := l.form(inForeground, 3)
	m := members[0]
	importPostgres(m, dir)
	importRealNginx(m, "1.27")
	importRealNginx(m, "1.28")
	m.writePageFiles("compose.md")
	m.sh("echo DB_PASSWORD=sesame >.env && mkdir -m 755 html && echo ours >html/index.html && chmod 644 html/*")

	// The project "old" supplies the backup.
	m.sh("drover apply -f compose.yml -p old --wait")
	m.shows(`drover exec --task db old -- psql -U postgres -c 'CREATE TABLE orders AS SELECT 42'`, "SELECT 1")
	m.sh("drover job stop old && drover volume export old_db >db.tar")
	m.sh("drover volume create shop_db --node " + m.Name + " && drover volume import shop_db <db.tar")

	get := "false"
	for _, member := range members {
		get += " || curl -sm 2 " + member.IP.String() + ":8080"
	}
	intact := func() {
		m.shows(`drover exec --task db shop -- /bin/sh -c `+
			`'PGPASSWORD=$POSTGRES_PASSWORD psql -h db -U postgres -Atc "TABLE orders"'`, `\A42$`)
		m.shows(get, "^ours$")
	}
	m.follow(readSection(l.t, composeStart)...)
	intact()
	m.follow(readSection(l.t, composeUpdate)...)
	intact()
}
