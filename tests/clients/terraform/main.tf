# Applied, updated and destroyed by `tests/it/clients/terraform.rs`: a service, its secret and KMS keys, and the users
# who may read the secret. The endpoint and the CA come from the test cluster.

terraform {
  required_providers {
    aws = { source = "hashicorp/aws" }
  }
}

variable "endpoint" { type = string }
variable "ca" { type = string }
variable "password" { type = string }
variable "webhook" { type = string }

provider "aws" {
  region                  = "us-east-1"
  custom_ca_bundle        = var.ca
  skip_metadata_api_check = true
  max_retries             = 2
  default_tags { tags = { made-by = "terraform" } }
  ignore_tags { keys = ["conclave:expires"] }
  endpoints {
    cloudwatch     = var.endpoint
    iam            = var.endpoint
    kms            = var.endpoint
    logs           = var.endpoint
    secretsmanager = var.endpoint
    sns            = var.endpoint
    sts            = var.endpoint
  }
}

data "aws_caller_identity" "own" {}

locals {
  root  = "arn:aws:iam::${data.aws_caller_identity.own.account_id}:root"
  reads = [{ Effect = "Allow", Action = "secretsmanager:GetSecretValue", Resource = aws_secretsmanager_secret.db.arn }]
}

# Users.

resource "aws_iam_user" "anna" {
  name          = "terraform-anna"
  path          = "/people/"
  force_destroy = true
  tags          = { team = "blue" }
}

resource "aws_iam_access_key" "anna" { user = aws_iam_user.anna.name }

resource "aws_iam_group" "readers" { name = "terraform-readers" }

resource "aws_iam_user_group_membership" "anna" {
  user   = aws_iam_user.anna.name
  groups = [aws_iam_group.readers.name]
}

resource "aws_iam_policy" "read" {
  name        = "terraform-read"
  description = "reads one secret"
  policy      = jsonencode({ Version = "2012-10-17", Statement = local.reads })
}

resource "aws_iam_group_policy_attachment" "readers" {
  group      = aws_iam_group.readers.name
  policy_arn = aws_iam_policy.read.arn
}

resource "aws_iam_virtual_mfa_device" "phone" {
  virtual_mfa_device_name = "terraform-phone"
  tags                    = { owner = length(var.password) > 15 ? "anna" : "bert" }
}

# The service.

resource "aws_iam_role" "app" {
  name                 = "terraform-app"
  max_session_duration = 7200
  permissions_boundary = aws_iam_policy.read.arn
  assume_role_policy = jsonencode({
    Version   = "2012-10-17"
    Statement = [{ Effect = "Allow", Action = "sts:AssumeRole", Principal = { AWS = aws_iam_user.anna.arn } }]
  })
}

resource "aws_iam_role_policy" "app" {
  name   = "read"
  role   = aws_iam_role.app.id
  policy = jsonencode({ Version = "2012-10-17", Statement = local.reads })
}

resource "aws_iam_openid_connect_provider" "pods" {
  url             = "https://pods.example"
  client_id_list  = ["sts.amazonaws.com"]
  thumbprint_list = ["990f4193972f2becf12ddeda5237f9c952f20d9e"]
}

# Its keys and its secret.

resource "aws_kms_key" "app" {
  description             = "of a test"
  enable_key_rotation     = true
  deletion_window_in_days = 7
  policy = jsonencode({
    Version = "2012-10-17"
    Statement = [
      { Sid = "Root", Effect = "Allow", Action = "kms:*", Resource = "*", Principal = { AWS = local.root } },
      { Sid = "Anna", Effect = "Allow", Action = "kms:Decrypt", Resource = "*", Principal = { AWS = aws_iam_user.anna.arn } },
    ]
  })
}

resource "aws_kms_alias" "app" {
  name          = "alias/terraform/app"
  target_key_id = aws_kms_key.app.key_id
}

resource "aws_kms_grant" "app" {
  name              = "reads"
  key_id            = aws_kms_key.app.key_id
  grantee_principal = aws_iam_role.app.arn
  operations        = ["Decrypt"]
}

resource "aws_kms_key" "signing" {
  key_usage                = "SIGN_VERIFY"
  customer_master_key_spec = "ECC_NIST_P256"
  deletion_window_in_days  = 7
}

resource "aws_kms_key" "hmac" {
  key_usage                = "GENERATE_VERIFY_MAC"
  customer_master_key_spec = "HMAC_256"
  deletion_window_in_days  = 7
}

data "aws_kms_public_key" "signing" { key_id = aws_kms_key.signing.arn }

output "public_key" { value = data.aws_kms_public_key.signing }

resource "aws_secretsmanager_secret" "db" {
  name                    = "terraform/db"
  description             = "of ${var.password}"
  recovery_window_in_days = 0
  tags                    = { team = "blue" }
  replica { region = "us-west-2" }
}

resource "aws_secretsmanager_secret_version" "db" {
  secret_id     = aws_secretsmanager_secret.db.id
  secret_string = jsonencode({ user = "app", password = var.password })
}

resource "aws_secretsmanager_secret" "own_key" {
  name                    = "terraform/own-key"
  kms_key_id              = aws_kms_alias.app.target_key_arn
  recovery_window_in_days = 0
}

resource "aws_secretsmanager_secret_policy" "db" {
  secret_arn          = aws_secretsmanager_secret.db.arn
  block_public_policy = true
  policy = jsonencode({
    Version = "2012-10-17"
    Statement = [{
      Effect    = "Allow"
      Principal = { AWS = [aws_iam_user.anna.arn, aws_iam_role.app.arn] }
      Action    = "secretsmanager:GetSecretValue"
      Resource  = "*"
    }]
  })
}
