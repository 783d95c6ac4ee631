# Run by `tests/it/clients/ansible.rs`. Each module creates its resource, is idempotent, updates it and deletes it.
- name: Roles, users, keys and secrets
  hosts: localhost
  connection: local
  gather_facts: false
  vars:
    ansible_python_interpreter: "{{ ansible_playbook_python }}"
    trust:
      Version: "2012-10-17"
      Statement: [{Effect: Allow, Action: "sts:AssumeRole", Principal: {AWS: "*"}}]
    policy: arn:aws:iam::aws:policy/ReadOnlyAccess
  tasks:
    - name: A role
      amazon.aws.iam_role:
        name: ansible-role
        assume_role_policy_document: "{{ trust }}"
        description: "{{ item.description | default(omit) }}"
        managed_policies: "{{ policy }}"
        # A cluster has no instance profiles.
        create_instance_profile: false
        state: "{{ item.state | default('present') }}"
      loop: [{description: one}, {description: one}, {description: two}, {state: absent}]
      register: role

    - name: A user
      amazon.aws.iam_user:
        name: ansible-user
        managed_policies: "{{ policy }}"
        tags: {team: "{{ item.team | default('red') }}"}
        state: "{{ item.state | default('present') }}"
      loop: [{team: red}, {team: red}, {team: blue}, {state: absent}]
      register: user

    - name: A key
      amazon.aws.kms_key:
        alias: ansible-key
        description: "{{ item.description | default(omit) }}"
        state: "{{ item.state | default('present') }}"
      loop: [{description: one}, {description: one}, {description: two}, {state: absent}]
      register: key

    - name: A secret
      community.aws.secretsmanager_secret:
        name: ansible-secret
        secret: "{{ item.value | default('') }}"
        recovery_window: 0
        state: "{{ item.state | default('present') }}"
      loop: [{value: one}, {value: one}, {value: two}, {state: absent}]
      no_log: false
      register: secret

    - name: Each has changed what it should
      ansible.builtin.assert:
        that: item.results | map(attribute='changed') | list == [true, false, true, true]
      loop: ["{{ role }}", "{{ user }}", "{{ key }}", "{{ secret }}"]
      loop_control: {label: "{{ item.results[0].invocation.module_args.name | default('ansible-key') }}"}
