// Browser tests of the UI against real agents. The files share one cluster (open.mjs and deploy.mjs have their own)
// and run in this order. journey.mjs runs separately, next to a real machine.
import "./allpages.mjs";
import "./overview.mjs";
import "./services.mjs";
import "./ingress.mjs";
import "./edit.mjs";
import "./job.mjs";
import "./jobpage.mjs";
import "./variables.mjs";
import "./logspage.mjs";
import "./search.mjs";
import "./names.mjs";
import "./layout.mjs";
import "./logs.mjs";
import "./alloc.mjs";
import "./terminal.mjs";
import "./nodes.mjs";
import "./large.mjs";
import "./jobs.mjs";
import "./scaling.mjs";
import "./rebalance.mjs";
import "./access.mjs";
import "./manage.mjs";
import "./deploy.mjs";
import "./open.mjs";
import "./volumes.mjs";
import "./outage.mjs";
