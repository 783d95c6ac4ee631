// AWS's SDK for JavaScript: lists the names of alarms, a page at a time. Prints JSON.

const { CloudWatchClient, paginateDescribeAlarms } = require('@aws-sdk/client-cloudwatch');

(async () => {
  const names = [];
  for await (const page of paginateDescribeAlarms({ client: new CloudWatchClient({}), pageSize: 2 }, {})) {
    names.push(...page.MetricAlarms.map((alarm) => alarm.AlarmName));
  }
  console.log(JSON.stringify(names));
})();
