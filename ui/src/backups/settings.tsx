// Shows and changes where and when the cluster is backed up.
import { request } from "../api";
import { Panel } from "../components/common";
import { Action } from "../components/dialog";
import { formatBytes, shellQuote } from "../format";
import { DialogButton, DialogForm, flags, isWhole, SelectField, TextField, useCan, useForm } from "../manage/form";
import { Properties } from "../manage/list";
import type { BackupSettings } from "../types";

const settingsPath = "v1/backups/settings";
const locationTimeout = 130_000; // the leader tests the location before it responds
const minute = 60e9;
const hour = 60 * minute;
const mib = 2 ** 20;

const defaults: BackupSettings = { Location: "", Every: hour, Retention: { Hourly: 24, Daily: 14, Monthly: 6 } };

/** Sends a request that makes the leader contact the location. */
export const change = (method: string, path: string, body?: object) =>
  request(path, {
    method,
    headers: { "Content-Type": "application/json" },
    body: JSON.stringify(body),
    signal: AbortSignal.timeout(locationTimeout),
  });

const interval = (ns: number) => (ns % hour ? `${ns / minute}m` : `${ns / hour}h`);
const schedule = (ns: number) => (ns ? `every ${interval(ns)}` : "on request");

export const Disable = ({ configured }: { configured?: boolean }) => (
  <Action
    label="Disable"
    title={configured ? "Stop taking backups?" : "Run without backups?"}
    command="drover backup disable"
    run={() => change("DELETE", settingsPath)}
  >
    {configured && "The cluster removes the location and its credentials. The backups there remain, and no longer expire. "}
    Volumes without a backup are no longer reported as a problem.
  </Action>
);

export function SettingsPanel({ settings }: { settings: BackupSettings }) {
  const keep = settings.Retention;
  return (
    <Panel title="Settings">
      <Properties
        rows={[
          ["Location", settings.Location],
          ["Region", settings.Region],
          ["Schedule", schedule(settings.Every)],
          ["Retention", `${keep.Hourly} hourly, ${keep.Daily} daily, ${keep.Monthly} monthly`],
          ["Upload limit", settings.UploadLimit && `${formatBytes(settings.UploadLimit)}/s`],
        ]}
      />
      <p class="hint">
        No backup can be read without the recovery code. Print it with <code>drover operator recovery-code</code>, and
        store it outside the cluster.
      </p>
      {useCan("acl:write") && (
        <div class="buttons footer">
          <DialogButton label="Change" title="Change the backup settings">
            <SettingsForm current={settings} />
          </DialogButton>
          <Disable configured />
        </div>
      )}
    </Panel>
  );
}

const formValues = (s: BackupSettings) => ({
  location: s.Location,
  keyID: "",
  secret: "",
  region: s.Region ?? "",
  ca: s.CACert ?? "",
  every: String(s.Every),
  hourly: String(s.Retention.Hourly),
  daily: String(s.Retention.Daily),
  monthly: String(s.Retention.Monthly),
  limit: s.UploadLimit ? String(s.UploadLimit / mib) : "",
});
type Values = ReturnType<typeof formValues>;

const isBucket = (v: Values) => v.location.trim().startsWith("s3:");

function requestOf(v: Values) {
  const credentials = { AccessKeyID: v.keyID.trim(), SecretAccessKey: v.secret.trim() };
  const bucket = { Region: v.region.trim(), CACert: v.ca, Credentials: v.keyID || v.secret ? credentials : undefined };
  return {
    Location: v.location.trim(),
    ...(isBucket(v) ? bucket : {}),
    Every: +v.every,
    KeepHourly: +v.hourly,
    KeepDaily: +v.daily,
    KeepMonthly: +v.monthly,
    UploadLimit: Math.ceil(+v.limit * mib),
  };
}

const commandOf = (v: Values, old: Values) =>
  `drover backup configure ${shellQuote(v.location.trim() || "LOCATION")}${flags({
    every: interval(+v.every),
    "keep-hourly": v.hourly !== old.hourly && v.hourly,
    "keep-daily": v.daily !== old.daily && v.daily,
    "keep-monthly": v.monthly !== old.monthly && v.monthly,
    "upload-limit": v.limit !== old.limit && `${+v.limit}MiB`,
    "bucket-region": isBucket(v) && v.region,
    "bucket-ca-cert": isBucket(v) && v.ca && "ca.pem",
  })}`;

export function SettingsForm({ current = defaults }: { current?: BackupSettings }) {
  const old = formValues(current);
  const { values: v, bind } = useForm(old);
  const save = async () => {
    await change("PUT", settingsPath, requestOf(v));
  };

  const sameEndpoint = v.location.trim() === old.location && v.ca === old.ca;
  const lacksKey = isBucket(v) && !sameEndpoint && !(v.keyID && v.secret);
  const periods = ["hourly", "daily", "monthly"] as const;
  const badLimit = !/^(\d+(\.\d+)?)?$/.test(v.limit);
  const ready = v.location.trim() !== "" && !lacksKey && !badLimit && periods.every((p) => isWhole(v[p]));
  const intervals = [...new Set([15 * minute, hour, 6 * hour, 24 * hour, current.Every, 0])];

  return (
    <DialogForm submit="Test and save" command={commandOf(v, old)} ready={ready} run={save}>
      <TextField
        label="Location"
        placeholder="s3:https://s3.example.com/bucket/prod"
        hint="An S3-compatible bucket, or the path of a directory that all servers have mounted."
        {...bind("location")}
      />
      {isBucket(v) && (
        <>
          <div class="pair">
            <TextField label="Access key ID" placeholder={sameEndpoint ? "unchanged" : ""} {...bind("keyID")} />
            <TextField label="Secret access key" secret {...bind("secret")} />
          </div>
          <div class="pair">
            <TextField label="Region" placeholder="optional" {...bind("region")} />
            <TextField label="CA certificate" placeholder="optional, as PEM" rows={1} {...bind("ca")} />
          </div>
        </>
      )}
      <div class="pair">
        <SelectField label="Schedule" options={intervals.map((ns) => [String(ns), schedule(ns)])} {...bind("every")} />
        <TextField
          label="Upload limit in MiB/s"
          placeholder="none"
          problem={badLimit && "Enter a number."}
          {...bind("limit")}
        />
      </div>
      <div class="pair">
        {periods.map((p) => (
          <TextField key={p} label={`Keep ${p}`} problem={!isWhole(v[p]) && "Enter a whole number."} {...bind(p)} />
        ))}
      </div>
    </DialogForm>
  );
}
