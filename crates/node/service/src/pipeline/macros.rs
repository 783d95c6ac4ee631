//! Macros that declare use cases and their authorization targets.

/// Declares use cases. Each is a unit struct that implements [`UseCase`](crate::pipeline::UseCase).
///
/// ```text
/// use_case! {
///     /// Documentation.
///     Name(Input => Request) -> Output = parse;
///     Other(Input => Request) -> Output = parse, action = Name;
/// }
/// ```
///
/// `parse` validates the input and returns the request. The IAM action has the same name as the use case, unless
/// `action` overrides it.
macro_rules! use_case {
    (@action $name:ident) => { $crate::pipeline::authorize::Action::$name };
    (@action $name:ident $action:ident) => { $crate::pipeline::authorize::Action::$action };
    ($(
        $(#[$doc:meta])*
        $name:ident($input:ty => $request:ty) -> $output:ty = $parse:expr $(, action = $action:ident)?;
    )+) => {$(
        $(#[$doc])*
        pub(crate) struct $name;

        impl $crate::pipeline::UseCase for $name {
            type Input = $input;
            type Request = $request;
            type Output = $output;

            const ACTION: $crate::pipeline::authorize::Action = $crate::pipeline::macros::use_case!(@action $name $($action)?);

            fn parse(input: $input, namespace: &types::Namespace) -> Result<$request, types::ApiError> {
                let parse: fn($input, &types::Namespace) -> Result<$request, types::ApiError> = $parse;
                parse(input, namespace)
            }
        }
    )+};
}

/// Declares writes that make one [`Change`](crate::pipeline::Change) and return an empty response.
///
/// ```text
/// changes! {
///     type Change = KeyChange;
///
///     Name(Input => Request) -> () = parse, change = |request, view| Ok(KeyChange::Enable);
/// }
/// ```
///
/// The grammar is that of `use_case!`, followed by the function that computes the change.
macro_rules! changes {
    (type Change = $kind:ty; $(
        $(#[$doc:meta])*
        $name:ident($input:ty => $request:ty) -> $output:ty
            = $parse:expr $(, action = $action:ident)?, change = $change:expr;
    )+) => {$(
        $crate::pipeline::macros::use_case! {
            $(#[$doc])*
            $name($input => $request) -> $output = $parse $(, action = $action)?;
        }

        impl $crate::pipeline::SimpleWrite for $name {
            type Change = $kind;

            const CHANGE: fn(&$request, &$crate::pipeline::RequestContext<'_>) -> Result<$kind, types::ApiError> = $change;
        }
    )+};
}

/// Implements [`Target`](crate::pipeline::authorize::Target) for requests without a resource.
macro_rules! no_resource {
    ($($command:ty),+) => {
        $(impl $crate::pipeline::authorize::Target for $command {
            fn resource(&self) -> Option<&str> {
                None
            }

            fn object<'v>(&'v self, _: &'v $crate::pipeline::RequestContext<'_>) -> $crate::pipeline::authorize::Object<'v> {
                $crate::pipeline::authorize::Object::Any
            }

            #[cfg(test)]
            fn has_no_resource() -> bool {
                true
            }
        })+
    };
}

pub(crate) use {changes, no_resource, use_case};
