"""boto3: every operation of CloudWatch in its three protocols, of SNS and of CloudWatch Logs.

`alarms.py WEBHOOK CANARY`. It ends with an error if an answer is wrong. It prints the names of the alarms that it
leaves, as JSON.
"""

import datetime
import json
import sys
import time

import boto3
import botocore.model

webhook, canary = sys.argv[1:]
sns, logs, secrets = (boto3.client(name) for name in ('sns', 'logs', 'secretsmanager'))
GROUP = 'conclave/cloudtrail'


def refused(exception, call, **request):
    try:
        call(**request)
    except exception as error:
        return error.response['Error']
    raise AssertionError(f'{request} was not refused')


def cloudwatch(protocol):
    usual = botocore.model.PRIORITY_ORDERED_SUPPORTED_PROTOCOLS
    botocore.model.PRIORITY_ORDERED_SUPPORTED_PROTOCOLS = (protocol,)
    client = boto3.session.Session().client('cloudwatch')
    assert client.meta.service_model.resolved_protocol == protocol
    botocore.model.PRIORITY_ORDERED_SUPPORTED_PROTOCOLS = usual
    return client


def metrics(client, namespace):
    minute = datetime.datetime.now(datetime.UTC).replace(second=0, microsecond=0) - datetime.timedelta(minutes=5)
    metric = {'MetricName': canary, 'Dimensions': [{'Name': 'shop', 'Value': 'a<b&c'}]}
    later = minute + datetime.timedelta(minutes=1)
    client.put_metric_data(Namespace=namespace, MetricData=[
        {**metric, 'Timestamp': minute, 'Values': [0.1, 0.2, 7], 'Counts': [1, 1, 2]},
        {**metric, 'Timestamp': later, 'Value': -1.5},
    ])
    assert client.list_metrics(Namespace=namespace)['Metrics'] == [{'Namespace': namespace, **metric}]
    times = {'StartTime': minute, 'EndTime': later + datetime.timedelta(minutes=1)}
    [first, _] = client.get_metric_statistics(
        Namespace=namespace, **metric, **times, Period=60, Statistics=['Sum', 'SampleCount'], ExtendedStatistics=['p50'],
    )['Datapoints']
    assert (first['Sum'], first['SampleCount'], first['ExtendedStatistics']) == (14.3, 4, {'p50': 0.2}), first
    query = {'Id': 'a', 'MetricStat': {'Metric': {'Namespace': namespace, **metric}, 'Period': 60, 'Stat': 'Maximum'}}
    pages = client.get_paginator('get_metric_data').paginate(MetricDataQueries=[query], **times, MaxDatapoints=1)
    assert [page['MetricDataResults'][0]['Values'] for page in pages] == [[-1.5], [7]]
    labeled = client.get_metric_data(MetricDataQueries=[{**query, 'Label': "${PROP('Dim.shop')}: ${MAX}"}], **times)
    assert labeled['MetricDataResults'][0]['Label'] == 'a<b&c: 7', labeled
    invalid = client.exceptions.InvalidParameterValueException
    refused(invalid, client.put_metric_data, Namespace='Conclave/Security', MetricData=[{**metric, 'Value': 1}])
    refused(invalid, client.put_metric_data, Namespace=namespace, MetricData=[{**metric, 'Value': 1e300}])
    many = [{'MetricName': f'm{number}', 'Value': 1} for number in range(1000)]
    refused(client.exceptions.LimitExceededFault, client.put_metric_data, Namespace=namespace, MetricData=many)
    assert len(client.list_metrics(Namespace=namespace)['Metrics']) == 1


def alarms(client, name, topic):
    terms = {'Namespace': 'Shop', 'MetricName': 'none', 'Statistic': 'Sum', 'Period': 60, 'EvaluationPeriods': 1,
             'Threshold': 0.5, 'ComparisonOperator': 'GreaterThanThreshold', 'TreatMissingData': 'ignore'}
    client.put_metric_alarm(AlarmName=name, **terms, AlarmActions=[topic], Tags=[{'Key': 'a', 'Value': '1'}])
    [alarm] = client.describe_alarms(AlarmNames=[name])['MetricAlarms']
    assert alarm.items() >= {**terms, 'StateValue': 'INSUFFICIENT_DATA', 'OKActions': []}.items(), alarm
    assert alarm in client.describe_alarms_for_metric(Namespace='Shop', MetricName='none')['MetricAlarms']
    client.tag_resource(ResourceARN=alarm['AlarmArn'], Tags=[{'Key': 'b', 'Value': '2'}])
    client.untag_resource(ResourceARN=alarm['AlarmArn'], TagKeys=['a'])
    assert client.list_tags_for_resource(ResourceARN=alarm['AlarmArn'])['Tags'] == [{'Key': 'b', 'Value': '2'}]
    refused(client.exceptions.ResourceNotFoundException, client.list_tags_for_resource, ResourceARN=alarm['AlarmArn'] + 'x')
    refused(client.exceptions.ResourceNotFound, client.set_alarm_state, AlarmName='x', StateValue='OK', StateReason='')

    parent = f'{name} parent'
    client.put_composite_alarm(AlarmName=parent, AlarmRule=f'ALARM("{name}") AND NOT FALSE')
    client.set_alarm_state(AlarmName=name, StateValue='ALARM', StateReason='told')
    client.disable_alarm_actions(AlarmNames=[name])
    client.set_alarm_state(AlarmName=name, StateValue='OK', StateReason='quiet')
    client.set_alarm_state(AlarmName=name, StateValue='ALARM', StateReason='quiet')
    client.enable_alarm_actions(AlarmNames=[name])
    history = client.describe_alarm_history(AlarmName=name, ScanBy='TimestampAscending')['AlarmHistoryItems']
    kinds = ''.join(item['HistoryItemType'][0] for item in history)
    assert kinds == 'CSACSSC', history
    client.get_waiter('composite_alarm_exists').wait(
        AlarmNames=[parent], AlarmTypes=['CompositeAlarm'], StateValue='ALARM', WaiterConfig={'MaxAttempts': 1})
    # The parent has followed each state, however short it was.
    changes = client.describe_alarm_history(AlarmName=parent, AlarmTypes=['CompositeAlarm'], HistoryItemType='StateUpdate')
    assert [item['HistorySummary'].split()[-1] for item in changes['AlarmHistoryItems'][:3]] == ['ALARM', 'OK', 'ALARM'], changes
    for call, request in [
        (client.delete_alarms, {'AlarmNames': [name]}),
        (client.put_composite_alarm, {'AlarmName': parent, 'AlarmRule': f'OK("{parent}")'}),
        (client.put_metric_alarm, {**terms, 'AlarmName': 'x', 'AlarmActions': ['arn:aws:automate:us-east-1:ec2:stop']}),
        (client.put_metric_alarm, {**terms, 'AlarmName': 'x', 'Period': 45}),
        (client.put_metric_alarm, {**terms, 'AlarmName': 'x', 'EvaluationWindow': {'WallClockWindow': {'Timezone': 'UTC'}}}),
        (client.put_metric_alarm, {**terms, 'AlarmName': 'x', 'WarmUpConfiguration': {'WarmUpPeriodDurationInMinutes': 5}}),
    ]:
        assert refused(client.exceptions.ClientError, call, **request)['Code'] == 'ValidationError'
    client.delete_alarms(AlarmNames=[parent, 'unknown'])


def topics():
    topic = sns.create_topic(Name=canary, Tags=[{'Key': 'a', 'Value': '1'}])['TopicArn']
    assert sns.create_topic(Name=canary)['TopicArn'] == topic
    sns.set_topic_attributes(TopicArn=topic, AttributeName='DisplayName', AttributeValue='Shop')
    assert sns.get_topic_attributes(TopicArn=topic)['Attributes']['DisplayName'] == 'Shop'
    sns.tag_resource(ResourceArn=topic, Tags=[{'Key': 'b', 'Value': '2'}])
    sns.untag_resource(ResourceArn=topic, TagKeys=['a'])
    assert sns.list_tags_for_resource(ResourceArn=topic)['Tags'] == [{'Key': 'b', 'Value': '2'}]
    subscribe = lambda path: sns.subscribe(TopicArn=topic, Protocol='https', Endpoint=webhook + path)['SubscriptionArn']
    assert subscribe(f'/all?token={canary}') == subscribe(f'/all?token={canary}')
    picky, gone = subscribe('/picky'), subscribe('/gone')
    for name, value in [('RawMessageDelivery', 'true'), ('FilterPolicy', '{"size": [{"numeric": [">", 5]}]}')]:
        sns.set_subscription_attributes(SubscriptionArn=picky, AttributeName=name, AttributeValue=value)
        assert sns.get_subscription_attributes(SubscriptionArn=picky)['Attributes'][name] == value
    sns.unsubscribe(SubscriptionArn=gone)
    sns.unsubscribe(SubscriptionArn=gone)
    listed = sns.list_subscriptions_by_topic(TopicArn=topic)['Subscriptions']
    assert len(listed) == 2 and listed == sns.list_subscriptions()['Subscriptions']
    for size in ('3', '9'):
        sns.publish(TopicArn=topic, Message=f'{canary} {size}', MessageAttributes={'size': {'DataType': 'Number', 'StringValue': size}})
    refused(sns.exceptions.InvalidParameterException, sns.subscribe, TopicArn=topic, Protocol='email', Endpoint='a@other.example')
    other = sns.create_topic(Name='other')['TopicArn']
    sns.delete_topic(TopicArn=other)
    refused(sns.exceptions.NotFoundException, sns.publish, TopicArn=other, Message='lost')
    assert sns.list_topics()['Topics'] == [{'TopicArn': topic}]
    return topic


def log_group():
    assert [group['logGroupName'] for group in logs.describe_log_groups()['logGroups']] == [GROUP]
    [trail] = boto3.client('cloudtrail').describe_trails()['trailList']
    assert trail['CloudWatchLogsLogGroupArn'] == logs.describe_log_groups()['logGroups'][0]['arn'], trail
    [stream] = logs.describe_log_streams(logGroupName=GROUP)['logStreams']
    pattern = '{ $.eventName = "DescribeSecret" }'
    metric = {'metricName': 'Looks', 'metricNamespace': 'Trail', 'metricValue': '1', 'defaultValue': 0.0}
    logs.put_metric_filter(logGroupName=GROUP, filterName='looks', filterPattern=pattern, metricTransformations=[metric])
    assert logs.describe_metric_filters(logGroupName=GROUP)['metricFilters'][0]['metricTransformations'] == [metric]
    logs.delete_metric_filter(logGroupName=GROUP, filterName='looks')
    tested = logs.test_metric_filter(filterPattern=pattern, logEventMessages=['{}', '{"eventName": "DescribeSecret"}'])
    assert [match['eventNumber'] for match in tested['matches']] == [2]
    refused(logs.exceptions.ResourceNotFoundException, logs.filter_log_events, logGroupName='other')

    names = [f'missing-{number}' for number in range(5)]
    for name in names:
        refused(secrets.exceptions.ResourceNotFoundException, secrets.describe_secret, SecretId=name)
    end = time.monotonic() + 30
    while True:
        pages = logs.get_paginator('filter_log_events').paginate(logGroupName=GROUP, filterPattern=pattern, limit=2)
        events = [event for page in pages for event in page['events']]
        if len(events) >= len(names) or time.monotonic() > end:
            break
        time.sleep(0.2)
    assert [json.loads(event['message'])['requestParameters']['secretId'] for event in events] == names, events
    assert events[0]['logStreamName'] == stream['logStreamName']


topic = topics()
clients = {protocol: cloudwatch(protocol) for protocol in ('json', 'smithy-rpc-v2-cbor', 'query')}
for protocol, client in clients.items():
    metrics(client, protocol)
    alarms(client, f'{canary} {protocol}', topic)
log_group()
[first, *others] = (client.describe_alarms()['MetricAlarms'] for client in clients.values())
assert all(other == first for other in others), (first, others)
print(json.dumps([alarm['AlarmName'] for alarm in first]))
