// Creates alarms in the browser, makes them fire, and manages them.
const { CANARY, assert, conclave, conclaveJson, eventually, python, run, secrets, shots, signedIn, valueOf: storedValue } = require("./kit.cjs");
const { card, createUser, readAndBeDenied, signInWithKey, startMailServer } = require("./operations_kit.cjs");

const describe = (name) => conclaveJson("alarm", "describe", name);
const listed = (service, operation, list, field) =>
  JSON.parse(python(`print(json.dumps([it["${field}"] for it in boto3.client("${service}").${operation}()["${list}"]]))`));
const topics = () => listed("sns", "list_topics", "Topics", "TopicArn").map((arn) => arn.split(":").pop());
const filters = () => listed("logs", "describe_metric_filters", "metricFilters", "filterName");
const select = (page, name, label) => page.getByRole("combobox", { name: new RegExp(`^${name}`) }).first().selectOption({ label });

async function startAlarm(page, preset) {
  await page.goto("/alarms");
  await page.send("Create alarm", "link");
  await page.send(preset, "link");
}

async function deniedReads(page) {
  await page.send("Overview", "link");
  await page.sees("No alarms exist in any region.");
  await page.send("Create alarm", "link");
  await page.send("Tell me about denied reads", "link");
  await page.textbox("New topic name").fill("security");
  await page.textbox("Email address or webhook URL").fill("security@elsewhere.invalid");
  await page.send("Create alarm");
  await page.sees(/not allowed to send to this receiver.*conclave cluster config set notify\.smtp\.allow_domains=/);
  assert.equal(await page.textbox("New topic name").inputValue(), "security");
  assert.deepEqual([topics(), conclave("alarm", "list")], [[], ""], "a rejected form leaves nothing behind");
  await page.textbox("Email address or webhook URL").fill("security@example.com");
  await page.send("Create alarm");
  await page.heading("denied-reads").waitFor();
  await page.sees("security@example.com");
}

async function secretRead(page) {
  await startAlarm(page, "Tell me when a secret is read");
  await page.textbox("Secret name").fill("break-glas");
  await select(page, "Topic", "None: show the alarm only in the console");
  await page.send("Create alarm");
  await page.getByRole("alert").waitFor();
  for (const name of ["break-glass", "break"]) {
    if (name === "break") await startAlarm(page, "Tell me when a secret is read");
    await page.textbox("Alarm name").fill(`${name}-read`);
    await page.textbox("Secret name").fill(name);
    await select(page, "Topic", "None: show the alarm only in the console");
    await page.send("Create alarm");
    await page.sees(`The secret ${name} was read.`);
  }
}

async function existingAlarmIsKept(page) {
  const before = describe("denied-reads");
  await startAlarm(page, "Tell me about failed rotations");
  await page.textbox("Alarm name").fill("denied-reads");
  await select(page, "Topic", "security");
  await page.send("Create alarm");
  await page.sees("An alarm with this name already exists.");
  await shots(page, "alarm-create");
  assert.equal(describe("denied-reads").MetricName, before.MetricName);
}

/** Of concurrent requests for one name, only the successful one determines which secret the alarm watches. */
async function concurrentCreation(page) {
  const names = Array.from({ length: 6 }, (_, index) => `raced/${index}`);
  const arns = await Promise.all(names.map(async (Name) => (await secrets.createSecret({ Name, SecretString: "x" })).ARN));
  await startAlarm(page, "Tell me when a secret is read");
  const create = (secret) => new URLSearchParams({ alarm_name: "raced", secret, topic: "(none)", threshold: "1", period: "60" }).toString();
  const post = (bodies) => Promise.all(bodies.map(async (body) => (await fetch(location.href, { method: "POST", body })).redirected));
  const succeeded = await page.evaluate(post, names.map(create));
  const patterns = python(`
logs = boto3.client("logs")
for found in logs.describe_metric_filters(logGroupName="conclave/cloudtrail", filterNamePrefix="secret-reads/raced")["metricFilters"]:
    if found["metricTransformations"][0]["metricName"] == "${describe("raced").MetricName}":
        print(found["filterPattern"])
    logs.delete_metric_filter(logGroupName="conclave/cloudtrail", filterName=found["filterName"])`);
  assert.equal(succeeded.filter(Boolean).length, 1);
  assert.deepEqual(arns.map((arn) => patterns.includes(arn)), succeeded);
  conclave("alarm", "delete", "--yes", "raced");
}

async function everyPresetIsAccepted() {
  const page = await signedIn({ javaScriptEnabled: false });
  await page.goto("/new-alarm");
  const titles = await page.getByRole("link", { name: /^Tell me/ }).allTextContents();
  assert.equal(titles.length, 10);
  for (const [index, title] of titles.slice(2).entries()) {
    await startAlarm(page, title);
    await page.textbox("Alarm name").fill(`preset-${index}`);
    await select(page, "Topic", "None: show the alarm only in the console");
    await page.send("Create alarm");
    await page.heading(`preset-${index}`).waitFor();
    conclave("alarm", "delete", "--yes", `preset-${index}`);
  }
}

async function customMetric(page) {
  const name = `<b>kms</b> & "denials"`;
  await page.goto("/new-alarm");
  await shots(page, "alarm-presets");
  await page.send("Watch any metric", "link");
  await page.textbox("Alarm name").fill(name);
  await page.combobox("Metric").fill("AccessDenies");
  await page.getByLabel("Dimensions").fill("Service=KMS");
  await page.getByLabel("Threshold").fill("2.5");
  await page.getByLabel("Consecutive periods").fill("3");
  await select(page, "Period", "5 minutes");
  await select(page, "Topic", "Create a new topic");
  await page.textbox("Email address or webhook URL").fill("kms@example.com");
  await page.checkbox("Also notify when the alarm returns to OK").check();
  await page.send("Create alarm");
  await page.sees("The alarm can never fire");
  assert.deepEqual(topics(), ["security"]);
  await shots(page, "alarm-custom");
  await page.combobox("Metric").fill("AccessDenied");
  await page.send("Create alarm");
  await page.heading(name).waitFor();
  await page.sees("Sum of AccessDenied ≥ 2.5 in 3 consecutive periods of 5 minutes");
  const { Dimensions, OKActions, AlarmActions } = describe(name);
  assert.deepEqual([Dimensions, OKActions], [[{ Name: "Service", Value: "KMS" }], AlarmActions]);

  await page.send("Disable actions");
  await page.sees("Actions are disabled.");
  assert.equal(describe(name).ActionsEnabled, false);
  await page.send("Enable actions");
  assert.equal(describe(name).ActionsEnabled, true);
  conclave("alarm", "delete", "--yes", name);
  await page.send("Disable actions");
  await page.sees("The alarm has been deleted or replaced");
}

async function subscriptions(page, mail) {
  await page.goto("/alarms");
  await page.send("Subscriptions", "link");
  await page.combobox("Topic (existing or new)").fill("on-call");
  await page.textbox("Email address or webhook URL").fill("pager@example.com");
  await page.send("Subscribe");
  await shots(page, "subscriptions");
  const press = (name) => Promise.all([page.waitForEvent("load"), page.getByRole("row", { name: "pager@" }).getByRole("button", { name }).click()]);
  await press("Send test to topic");
  await eventually("the test notification arrives", () => mail.includes("RCPT TO:<pager@example.com>"));
  await press("Unsubscribe");
  await page.sees("pager@example.com immediately stops receiving notifications from on-call.");
  assert.match(conclave("alarm", "subscriptions"), /pager@/);
  await page.send("Unsubscribe");
  assert.doesNotMatch(conclave("alarm", "subscriptions"), /pager@/);
}

async function readOnlyUser() {
  const page = await signInWithKey(createUser("viewer", ["cloudwatch:DescribeAlarms"]), "/alarms");
  assert.equal(await page.link("Create alarm").or(page.link("Subscriptions")).count(), 0);
  await page.send("denied-reads", "link");
  await page.sees("You need cloudwatch:DescribeAlarmHistory");
  await page.sees("You need sns:ListSubscriptionsByTopic");
  assert.equal(await page.button("Delete").or(page.button("Disable actions")).count(), 0);
  assert.equal(conclave("audit", "lookup", "--user", "viewer", "--error", "AccessDenied"), "");
}

/** Creates an alarm with a long period, after the minute of an event that it would count. */
async function lateAlarm(page, eventTime) {
  await eventually("the next minute begins", () => Math.floor(Date.now() / 60_000) > Math.floor(eventTime / 60_000), 70);
  await startAlarm(page, "Tell me when a deleted secret is needed");
  await select(page, "Period", "1 hour");
  await select(page, "Topic", "None: show the alarm only in the console");
  await page.send("Create alarm");
  await page.heading("deleted-secret-use").waitFor();
}

async function earlierEventIsIgnored() {
  await eventually("the new alarm is evaluated", () => describe("deleted-secret-use").StateValue !== "INSUFFICIENT_DATA", 90);
  assert.equal(describe("deleted-secret-use").StateValue, "OK");
}

async function firing(page, mail) {
  // Request metrics have a resolution of one minute, so this takes up to 75 seconds from the first requests.
  const count = () => python(`print(len(cloudwatch.describe_alarms(StateValue="ALARM")["MetricAlarms"]))`);
  await eventually("two alarms fire", () => count() === "2", 120);
  await page.goto("/overview");
  assert.match(await card(page, "Alarms").innerText(), /2 alarms firing/);
  assert.deepEqual(await card(page, "Alarms").getByRole("listitem").getByRole("link").allTextContents(), ["break-glass-read", "denied-reads"]);
  await shots(page, "overview-alarms");
  await eventually("the notification arrives", () => mail.includes("RCPT TO:<security@example.com>"));
  await page.send("denied-reads", "link");
  await page.sees(/to ALARM/);
  await shots(page, "alarm");
  await page.send("Find the events in the audit trail", "link");
  await page.getByRole("row", { name: /mallory GetSecretValue break / }).first().waitFor();
}

async function listAndDelete(page) {
  python(`cloudwatch.put_composite_alarm(AlarmName="any", AlarmRule='ALARM("denied-reads")')`);
  await page.goto("/alarms");
  await page.sees('ALARM("denied-reads")');
  await shots(page, "alarms");
  await page.textbox("Name starts with").fill("break");
  await page.send("Search");
  await page.send("In alarm", "link");
  assert.deepEqual(await page.getByRole("table").getByRole("link").allTextContents(), ["break-glass-read"]);
  await page.send("break-glass-read", "link");
  await page.send("Delete");
  await page.sees("stops watching and notifying immediately");
  assert.equal(filters().length, 2);
  await page.send("Delete alarm");
  await page.heading("Alarms").waitFor();
  assert.equal(await page.link("break-glass-read").count(), 0);
  assert.match(filters().join(), /^secret-reads\/break-read-\w{8}$/);
}

run(async () => {
  const mail = await startMailServer();
  for (const Name of ["break", "break-glass"]) await secrets.createSecret({ Name, SecretString: CANARY });
  const mallory = createUser("mallory", ["sts:GetCallerIdentity"]);
  await secrets.createSecret({ Name: "deleted", SecretString: "x" });
  await secrets.deleteSecret({ SecretId: "deleted" });
  await assert.rejects(storedValue("deleted"), { name: "InvalidRequestException" });
  const eventTime = Date.now();
  const page = await signedIn();
  await deniedReads(page);
  await secretRead(page);
  // Neither a denied read nor a read of a secret with a longer name may trigger the alarm on "break".
  const trigger = () => Promise.all([readAndBeDenied(mallory, "break"), storedValue("break-glass")]);
  await trigger();

  // These run while the cluster evaluates the alarms.
  await existingAlarmIsKept(page);
  await concurrentCreation(page);
  await customMetric(page);
  await subscriptions(page, mail);
  await readOnlyUser();
  await everyPresetIsAccepted();
  await lateAlarm(page, eventTime);
  // An alarm returns to OK three minutes after its last event, which a slow machine may have used up.
  await trigger();
  await firing(page, mail);
  assert.match(describe("break-glass-read").StateReason, /counts the reads of arn:.*:secret:break-glass-/);
  await listAndDelete(page);
  await earlierEventIsIgnored();
});
