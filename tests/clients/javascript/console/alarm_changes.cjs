// Edits alarms and subscriptions, and checks that the overview follows the alarms of every region.
const { once } = require("node:events");
const net = require("node:net");
const { CANARY, assert, conclave, conclaveJson, createUsers, eventually, python, run, secrets, shots, signedIn, signedInAs } = require("./kit.cjs");
const { card, signInWithKey, startMailServer } = require("./operations_kit.cjs");

const REFRESH_MS = 30_000;
const TOPIC = "arn:aws:sns:us-east-1:123456789012:";
const sns = (code) => JSON.parse(python(`sns = boto3.client("sns")\nprint(json.dumps(${code}))`));

/** Returns an alarm's settings, without its state and its timestamps. */
function settings(name) {
  const alarms = `cloudwatch.describe_alarms(AlarmNames=["${name}"], AlarmTypes=["MetricAlarm", "CompositeAlarm"])`;
  return JSON.parse(python(`found = ${alarms}
[alarm] = found["MetricAlarms"] + found["CompositeAlarms"]
print(json.dumps({key: value for key, value in alarm.items() if "State" not in key and "Timestamp" not in key}))`));
}

async function edit(page, name) {
  await page.goto(`/alarm?name=${name}`);
  await page.send("Edit", "link");
}

async function editKeepsOtherSettings(page) {
  sns(`[sns.create_topic(Name=name)["TopicArn"] for name in ["security", "recovery", "on-call"]]`);
  python(`cloudwatch.put_metric_alarm(AlarmName="latency", AlarmDescription="Two\\nlines ", ActionsEnabled=False, Namespace="App", MetricName="Latency",
    Dimensions=[{"Name": "a=b", "Value": "c"}], ExtendedStatistic="p99.9", EvaluateLowSampleCountPercentile="ignore", Unit="Seconds", Period=120,
    EvaluationPeriods=3, DatapointsToAlarm=2, Threshold=0.125, ComparisonOperator="GreaterThanThreshold",
    AlarmActions=["${TOPIC}security"], OKActions=["${TOPIC}recovery"], InsufficientDataActions=["${TOPIC}gone"])`);
  const before = settings("latency");
  await edit(page, "latency");
  assert.equal(await page.getByLabel("Threshold").inputValue(), "0.125");
  await shots(page, "alarm-edit");
  await page.getByLabel("Threshold").fill("5");
  await page.send("Save changes");
  await page.sees("Changes saved.");
  assert.deepEqual(settings("latency"), { ...before, Threshold: 5 });

  python(`cloudwatch.put_composite_alarm(AlarmName="any", AlarmRule='ALARM("latency")', AlarmActions=["${TOPIC}security"], OKActions=["${TOPIC}security"])`);
  const composite = settings("any");
  await edit(page, "any");
  await page.checkbox("security").uncheck();
  await page.checkbox("on-call").check();
  await page.send("Save changes");
  assert.deepEqual(settings("any"), { ...composite, AlarmActions: [`${TOPIC}on-call`], OKActions: [`${TOPIC}on-call`] });
  conclave("alarm", "delete", "--yes", "any");
}

async function conflictKeepsBothChanges(page) {
  await edit(page, "latency");
  await page.getByLabel("Threshold").fill("7");
  conclave("alarm", "put", "latency", "--description", "From a colleague", "--topic=");
  const theirs = settings("latency");
  await page.send("Save changes");
  await page.sees("The alarm has changed");
  assert.equal(await page.getByLabel("Description").inputValue(), "From a colleague");
  await page.send("Save changes");
  assert.deepEqual(settings("latency"), { ...theirs, Threshold: 7 });
}

async function alarmNamesItsSecret(page) {
  const { ARN } = await secrets.createSecret({ Name: "prod/break-glass", SecretString: CANARY });
  await page.goto("/new-alarm?preset=secret-read&secret=prod/break-glass");
  await page.getByLabel("Description").fill("Call the security team");
  await page.locator("select[name=topic]").selectOption("(none)");
  await page.send("Create alarm");
  await page.link("prod/break-glass").waitFor();
  const search = new URL(await page.link("Find the events in the audit trail").evaluate((link) => link.href));
  assert.equal(search.searchParams.get("secret"), ARN);
  await page.send("Edit", "link");
  await page.getByLabel("Threshold").fill("2");
  await page.send("Save changes");
  await page.goto("/alarms");
  await page.sees("Reads of prod/break-glass ≥ 2 in 1 minute");
}

async function webhookPasswordIsReplaced(page) {
  const receiver = net.createServer((socket) => socket.destroy());
  await once(receiver.listen(0, "127.0.0.1").unref(), "listening");
  conclave("cluster", "config", "set", "notify.allow_networks=['127.0.0.1/32']", "notify.allow_loopback=true");
  const url = (password) => `https://ann:${CANARY}-${password}@127.0.0.1:${receiver.address().port}/hook`;
  const subscribe = (password) => sns(`sns.subscribe(TopicArn="${TOPIC}recovery", Protocol="https", Endpoint="${url(password)}")["SubscriptionArn"]`);
  const arn = subscribe("old");
  sns(`sns.set_subscription_attributes(SubscriptionArn="${arn}", AttributeName="RawMessageDelivery", AttributeValue="true")`);

  await page.goto("/subscriptions");
  await page.combobox("Topic (existing or new)").fill("recovery");
  await page.textbox("Email address or webhook URL").fill(url("new"));
  await page.send("Subscribe");
  assert.equal(await page.getByRole("row", { name: "/hook" }).count(), 1);
  assert.equal(subscribe("new"), arn, "the subscription has the new password");
  assert.equal(sns(`sns.get_subscription_attributes(SubscriptionArn="${arn}")["Attributes"]["RawMessageDelivery"]`), "true");
}

async function operatorManagesAlarms() {
  createUsers({ olga: null });
  python(`iam.attach_user_policy(UserName="olga", PolicyArn="arn:aws:iam::aws:policy/ConclaveOperator")`);
  const page = await signedInAs("olga");
  await page.goto("/alarms");
  await page.send("Create alarm", "link");
  await page.send("Tell me about failed rotations", "link");
  await page.locator("select[name=topic]").selectOption("(new)");
  await page.textbox("Email address or webhook URL").fill("olga@example.com");
  await page.send("Create alarm");
  await page.heading("failed-rotations").waitFor();
  await page.sees("olga@example.com");
}

/** Advances the page's clock until it has refreshed. Returns the request's headers. */
async function refresh(page) {
  const [request] = await Promise.all([page.waitForRequest(/\/overview/), page.clock.fastForward(REFRESH_MS)]);
  return request.headers();
}

async function overviewFollowsAnotherRegion() {
  const account = conclaveJson("account", "create", "tenant");
  const key = `aws_access_key_id="${account.access_key_id}", aws_secret_access_key="${account.secret_access_key}"`;
  const tenant = (code) => python(`cloudwatch, sns = [boto3.client(it, region_name="eu-west-1", ${key}) for it in ["cloudwatch", "sns"]]
topic = sns.create_topic(Name="alarms")["TopicArn"]
${code}`);
  const setState = (state) => tenant(`cloudwatch.set_alarm_state(AlarmName="far", StateValue="${state}", StateReason="test")`);
  tenant(`cloudwatch.put_metric_alarm(AlarmName="far", Namespace="App", MetricName="Errors", Statistic="Sum", Period=60, EvaluationPeriods=1,
    Threshold=1, ComparisonOperator="GreaterThanThreshold", TreatMissingData="ignore", AlarmActions=[topic])`);
  const page = await signInWithKey({ accessKeyId: account.access_key_id, secretAccessKey: account.secret_access_key }, "/overview");
  await page.clock.install();
  await page.reload();
  await page.sees("Nothing needs attention.");

  // The topic has no subscription yet, so the notification fails.
  setState("ALARM");
  await page.link("Create alarm").focus();
  assert.equal((await refresh(page))["conclave-refresh"], "1");
  await page.sees("1 alarm firing in eu-west-1.");
  await page.sees("Needs attention: alarms.");
  assert.equal(await page.locator(":focus").textContent(), "Create alarm");

  tenant(`sns.subscribe(TopicArn=topic, Protocol="email", Endpoint="tenant@example.com")`);
  for (const state of ["OK", "ALARM", "OK"]) setState(state);
  await refresh(page);
  await page.sees("No alarm is firing in any region.");
  assert.match(await card(page, "Alarms").innerText(), /Warning.*A notification in eu-west-1 failed/s, "a later notification does not hide the failure");

  await page.context().setOffline(true);
  await refresh(page);
  await page.sees("The overview could not be refreshed");
  await page.context().setOffline(false);
  await page.send("far", "link");
  await page.sees("the topic has no subscriptions");
}

run(async () => {
  const mail = await startMailServer();
  const page = await signedIn();
  await editKeepsOtherSettings(page);
  await conflictKeepsBothChanges(page);
  await alarmNamesItsSecret(page);
  await webhookPasswordIsReplaced(page);
  await operatorManagesAlarms();
  await overviewFollowsAnotherRegion();
  await eventually("the later notification arrives", () => mail.includes("RCPT TO:<tenant@example.com>"));
});
