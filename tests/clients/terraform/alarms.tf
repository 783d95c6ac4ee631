# Topics, subscriptions, a metric filter and alarms. They are updated when `var.password` changes.

locals {
  is_updated = var.password != "first"
  account    = data.aws_caller_identity.own.account_id
}

resource "aws_sns_topic" "bare" { name = "terraform-bare" }

resource "aws_sns_topic" "security" {
  name           = "terraform-security"
  display_name   = local.is_updated ? "Security" : null
  tracing_config = "PassThrough"
  tags           = local.is_updated ? { team = "red" } : { team = "blue", stage = "new" }
  policy = jsonencode({
    Version = "2012-10-17"
    Statement = [{
      Effect    = "Allow"
      Principal = { Service = "cloudwatch.amazonaws.com" }
      Action    = "sns:Publish"
      Resource  = "arn:aws:sns:us-east-1:${local.account}:terraform-security"
      Condition = {
        ArnLike = { "aws:SourceArn" = "arn:aws:cloudwatch:us-east-1:${local.account}:alarm:${local.is_updated ? "terraform-*" : "*"}" }
      }
    }]
  })
}

resource "aws_sns_topic" "on_call" { name = "terraform-on-call" }

data "aws_iam_policy_document" "on_call" {
  statement {
    sid       = "Owner"
    actions   = ["sns:Subscribe", "sns:Publish", "sns:AddPermission", "sns:RemovePermission"]
    resources = [aws_sns_topic.on_call.arn]
    principals {
      type        = "AWS"
      identifiers = ["*"]
    }
    condition {
      test     = "StringEquals"
      variable = "AWS:SourceOwner"
      values   = [local.account]
    }
  }
  statement {
    sid       = "App"
    effect    = local.is_updated ? "Deny" : "Allow"
    actions   = ["sns:Publish"]
    resources = [aws_sns_topic.on_call.arn]
    principals {
      type        = "AWS"
      identifiers = [aws_iam_role.app.arn]
    }
  }
}

resource "aws_sns_topic_policy" "on_call" {
  arn    = aws_sns_topic.on_call.arn
  policy = data.aws_iam_policy_document.on_call.json
}

resource "aws_sns_topic_subscription" "mail" {
  topic_arn     = aws_sns_topic.security.arn
  protocol      = "email"
  endpoint      = "security@example.com"
  filter_policy = local.is_updated ? null : jsonencode({ severity = ["high"] })
}

resource "aws_sns_topic_subscription" "webhook" {
  topic_arn              = aws_sns_topic.on_call.arn
  protocol               = "https"
  endpoint               = var.webhook
  endpoint_auto_confirms = true
  raw_message_delivery   = local.is_updated
  filter_policy_scope    = local.is_updated ? "MessageBody" : "MessageAttributes"
  filter_policy          = local.is_updated ? jsonencode({ Trigger = { MetricName = ["Denied"] } }) : jsonencode({ severity = ["high"] })
}

data "aws_cloudwatch_log_group" "trail" { name = "conclave/cloudtrail" }

resource "aws_cloudwatch_log_metric_filter" "denied" {
  name           = "terraform-denied"
  log_group_name = data.aws_cloudwatch_log_group.trail.name
  pattern        = local.is_updated ? "{ $.errorCode = \"AccessDenied*\" }" : "{ $.errorCode = \"*Denied\" }"
  metric_transformation {
    name          = "Denied"
    namespace     = "Terraform"
    value         = "1"
    default_value = local.is_updated ? null : "0"
    dimensions    = local.is_updated ? { Operation = "$.eventName" } : null
  }
}

# The alarms have no actions enabled, so that nothing is sent to the subscriptions.

resource "aws_cloudwatch_metric_alarm" "denied" {
  alarm_name          = "terraform-denied"
  alarm_description   = local.is_updated ? null : "A request was denied"
  namespace           = aws_cloudwatch_log_metric_filter.denied.metric_transformation[0].namespace
  metric_name         = aws_cloudwatch_log_metric_filter.denied.metric_transformation[0].name
  dimensions          = local.is_updated ? { Operation = "GetSecretValue" } : null
  statistic           = "Sum"
  period              = 300
  evaluation_periods  = 3
  datapoints_to_alarm = local.is_updated ? 2 : null
  comparison_operator = "GreaterThanOrEqualToThreshold"
  threshold           = local.is_updated ? 0.5 : 1
  treat_missing_data  = "notBreaching"
  actions_enabled     = false
  alarm_actions       = [aws_sns_topic.security.arn]
  ok_actions          = local.is_updated ? [aws_sns_topic.bare.arn] : []
  tags                = { team = local.is_updated ? "red" : "blue" }
}

resource "aws_cloudwatch_composite_alarm" "page" {
  alarm_name      = "terraform-page"
  alarm_rule      = "${local.is_updated ? "NOT OK" : "ALARM"}(${aws_cloudwatch_metric_alarm.denied.alarm_name})"
  actions_enabled = false
  alarm_actions   = [aws_sns_topic.on_call.arn]
  tags            = { team = local.is_updated ? "red" : "blue" }
}
