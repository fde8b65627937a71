// Package ui serves the web UI, a single-page application that is built from the TypeScript in src and embedded in
// every agent and CLI. The UI reads the cluster only through the agent's API, like any other client.
//
// It owns: the bundled files and their HTTP headers (security policy, caching, compression), and the fallback page of
// builds without a UI. `make build` creates the bundle if Node is installed; the bundle is never committed.
//
// It refuses: access to cluster data, and imports of other Drover packages.
//
// The sources:
//
//	src/api.ts        the HTTP client; the tests generate the API's types into types.ts
//	src/live.ts       queries that are refetched when the cluster changes
//	src/logreader.ts  reads the logs of a job or an application as one stream
//	src/terminal.ts   the terminal, a separate document because it needs a looser security policy
//	src/routes.ts     the route table: to add a page, create a file in src/pages, list it here and add a test
//	src/sso.ts        single sign-on: the way to the provider and back
//	src/region.ts     the selected region, if the CLI serves the UI for several regions
//	src/regions       the pages that combine regions, the region selector, and a cluster's peers
//	src/apps          the list of applications, and the actions and tabs of an application's page
//	src/deploy        the forms of the Deploy page
//	src/components    components that the pages share
//	src/nodes         the node map, the capacity search, node actions and rebalancing
//	src/volumes       what the pages of volumes share, and the actions on volumes
//	test              tests in Chromium against real agents: make test-ui
//	biome.jsonc       the lint rules, which also forbid import cycles: npm run lint
package ui
