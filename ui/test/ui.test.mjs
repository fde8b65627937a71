// Browser tests of the UI against real agents. The files share one cluster (open.mjs has its own) and run in this
// order.
import "./allpages.mjs";
import "./overview.mjs";
import "./services.mjs";
import "./edit.mjs";
import "./job.mjs";
import "./logs.mjs";
import "./alloc.mjs";
import "./terminal.mjs";
import "./nodes.mjs";
import "./jobs.mjs";
import "./access.mjs";
import "./open.mjs";
import "./outage.mjs";
